// The images on the machines.

export interface Use {
  /** namespace/kind/name */
  workload: string;
  ref: string;
}

export interface Image {
  /** Undefined if no machine that answers has it. */
  id?: string;
  names?: string[];
  size: number;
  peers?: string[];
  uses?: Use[];
  created?: string;
  /** The workloads of `uses` that are not known to have run it last. */
  next?: string[];
  /** Why, by the machines that should have it. */
  missing?: Record<string, string>;
}

export const tagOf = ({ ref }: Use) => ref.replace(/@.*/, "");
export const titleOf = ({ names, uses }: Image) => [...new Set(names ?? uses?.map(tagOf))].join(", ") || "Without a name";
export const usersOf = ({ uses = [] }: Image) => [...new Set(uses.map((use) => use.workload))];

const short = (digest: string) => digest.replace(/.*sha256:/, "").slice(0, 12);
const builtAt = ({ created }: Image) => (created ? Date.parse(created) : 0);
const runs = (image: Image, workload: string) => usersOf(image).includes(workload) && !image.next?.includes(workload);

export type Row = ReturnType<typeof described>[number];

/** Adds what tells images of one name apart. `later` are the users that run another of them now. */
export const described = (all: Image[]) => all.map((image) => {
  const others = all.filter((other) => other !== image && titleOf(other) === titleOf(image) && (other.names ?? other.uses));
  const built = builtAt(image), pins = image.uses?.filter(({ ref }) => ref.includes("@")) ?? [];
  const isNewest = others.length > 0 && others.every((other) => builtAt(other) < built) && [image, ...others].some(({ uses }) => uses);
  const detail = [isNewest && "Newest", image.id && `ID ${short(image.id)}`, ...new Set(pins.map(({ ref }) => `digest ${short(ref)}`))];
  const later = image.next?.filter((workload) => all.some((other) => runs(other, workload))) ?? [];
  return { ...image, built, later, detail: detail.filter(Boolean).join(" · ") };
});
