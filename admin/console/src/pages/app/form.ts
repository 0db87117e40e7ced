// The settings of a workload as a form has them, and the workload that they make.

import type { Container, EnvFromSource, EnvVar } from "kubernetes-types/core/v1";
import { same } from "../../editor/json";
import { templateOf, type Workload } from "../../model/applications";
import { quantity, sizeOf } from "../../model/format";
import { imageError } from "../../model/images";
import { scalingDeletes } from "../../model/loss";
import { lineError, lineOf, words } from "../../model/words";
import { isCount } from "./removal";

export interface Values {
  replicas: string;
  schedule: string;
  timeZone: string;
  /** The annotation rookery.io/update. */
  strategy: string;
  /** Whether rookery.io/undo is auto. */
  undo: boolean;
  /** The containers, and then the sidecars and init containers. */
  containers: ContainerValues[];
}

export interface ContainerValues {
  name: string;
  role: "Container" | "Sidecar" | "Init container";
  image: string;
  /** These two as command lines. */
  command: string;
  args: string;
  env: EnvVar[];
  envFrom: EnvFromSource[];
  amounts: Record<Amount, string>;
}

export const amounts = {
  cpuRequest: { label: "CPU request", bound: "requests", of: "cpu" },
  cpuLimit: { label: "CPU limit", bound: "limits", of: "cpu" },
  memoryRequest: { label: "Memory request", bound: "requests", of: "memory" },
  memoryLimit: { label: "Memory limit", bound: "limits", of: "memory" },
} as const;

export type Amount = keyof typeof amounts;
export const allAmounts = Object.keys(amounts) as Amount[];

const amountOf = (texts: Record<Amount, string>, key: Amount) =>
  (amounts[key].of === "memory" ? sizeOf(texts[key].trim()) : texts[key].trim());

const update = "rookery.io/update", undo = "rookery.io/undo";

function containersOf(object: Workload): Container[] {
  const { containers = [], initContainers = [] } = templateOf(object).spec ?? {};
  return [...containers, ...initContainers];
}

export function valuesOf(object: Workload): Values {
  const { replicas = "", schedule = "", timeZone = "" } = (object.spec ?? {}) as Partial<Record<string, string | number>>;
  const { annotations = {} } = object.metadata, main = templateOf(object).spec?.containers;
  return {
    replicas: String(replicas), schedule: String(schedule), timeZone: String(timeZone),
    strategy: annotations[update] ?? "", undo: annotations[undo] === "auto",
    containers: containersOf(object).map((container) => {
      const { name, image = "", env = [], envFrom = [], resources, restartPolicy } = container;
      const texts = allAmounts.map((key) => [key, resources?.[amounts[key].bound]?.[amounts[key].of] ?? ""]);
      const role = main?.includes(container) ? "Container" : restartPolicy === "Always" ? "Sidecar" : "Init container";
      return {
        name, role, image, env, envFrom, command: lineOf(container.command), args: lineOf(container.args),
        amounts: Object.fromEntries(texts) as Record<Amount, string>,
      };
    }),
  };
}

/** A map with one key set, or without it if the value is empty. */
function withKey(map: Record<string, string> | undefined, key: string, value: string): Record<string, string> {
  const others = Object.entries(map ?? {}).filter(([other]) => other !== key);
  return Object.fromEntries(value ? [...others, [key, value]] : others);
}

/** A copy of `base` with the values. What the form has not changed is left exactly as it is. */
export function edited(base: Workload, values: Values): Workload {
  const object = structuredClone(base), was = valuesOf(base), { metadata } = object;
  const set = (fields: object) => Object.assign(object.spec ?? {}, fields);
  if (values.replicas !== was.replicas) set({ replicas: Number(values.replicas) });
  if (values.schedule !== was.schedule) set({ schedule: values.schedule.trim() });
  if (values.timeZone !== was.timeZone) set({ timeZone: values.timeZone.trim() || undefined });
  const annotate = (key: string, value: string) => { metadata.annotations = withKey(metadata.annotations, key, value); };
  if (values.strategy !== was.strategy) annotate(update, values.strategy.trim());
  if (values.undo !== was.undo) annotate(undo, values.undo ? "auto" : "");
  containersOf(object).forEach((container, i) => {
    const before = was.containers[i], after = values.containers[i];
    if (before && after) editContainer(container, before, after);
  });
  return object;
}

/** A row that was added and left empty. */
export const isBlank = ({ name, value, valueFrom }: EnvVar) => !name && !value && !valueFrom;

function editContainer(container: Container, before: ContainerValues, after: ContainerValues) {
  const env = after.env.filter((variable) => !isBlank(variable));
  if (after.image !== before.image) container.image = after.image.trim();
  for (const key of ["command", "args"] as const) {
    if (after[key] !== before[key]) container[key] = after[key].trim() ? words(after[key]) : undefined;
  }
  if (!same(env, before.env)) container.env = env;
  if (!same(after.envFrom, before.envFrom)) container.envFrom = after.envFrom;
  for (const key of allAmounts.filter((one) => after.amounts[one] !== before.amounts[one])) {
    const { bound, of } = amounts[key], { resources } = container;
    container.resources = { ...resources, [bound]: withKey(resources?.[bound], of, amountOf(after.amounts, key)) };
  }
}

// Each of the checks says what is wrong with a value that was changed. The API has the last word, in the dry run.

export function replicasMistake(live: Workload, was: string, text: string): string | undefined {
  if (text === was) return undefined;
  if (!isCount(text)) return "Give a whole number, 0 or more.";
  return scalingDeletes(live, Number(text)) ? "Fewer pods would delete volumes. Use Scale, which asks first." : undefined;
}

export function imageMistake(was: string, text: string): string | undefined {
  const [name, digest] = text.trim().split("@"), [oldName, oldDigest] = was.split("@");
  if (!name) return "It needs an image.";
  const invalid = text !== was && imageError(text);
  if (invalid) return invalid;
  const tagOf = (image = "") => /:[^/]*$/.exec(image)?.[0];
  const pinned = digest !== undefined && digest === oldDigest && !!tagOf(name) && tagOf(name) !== tagOf(oldName);
  return pinned ? "The digest still names the old image. Remove the @ and what follows it." : undefined;
}

export function amountMistake(was: ContainerValues, { amounts: texts }: ContainerValues, key: Amount): string | undefined {
  const { of, bound } = amounts[key], text = amountOf(texts, key), n = quantity(text);
  const [request, limit] = [`${of}Request`, `${of}Limit`] as const;
  if (!text || (texts[request] === was.amounts[request] && texts[limit] === was.amounts[limit])) return undefined;
  if (n === undefined || n < 0) return of === "cpu" ? "Write it as 250m or 1.5." : "Write a number and a unit, Mi or Gi.";
  const tiny = of === "memory" && n > 0 && n < 1e6; // "128" is bytes
  if (tiny && texts[key] !== was.amounts[key]) return `That is below 1 MB. For megabytes, write ${parseFloat(text)}Mi.`;
  const huge = of === "cpu" && n > 32 && !text.endsWith("m"); // the m is easily forgotten
  if (huge && texts[key] !== was.amounts[key]) return `That is ${n} cores. Write ${n}m, or ${n * 1000}m if you mean that.`;
  return bound === "requests" && n > (quantity(amountOf(texts, limit)) ?? Infinity) ? "It is above the limit." : undefined;
}

export function variableMistake(was: readonly EnvVar[], all: readonly EnvVar[], variable: EnvVar): string | undefined {
  const { name, valueFrom } = variable, named = (list: readonly EnvVar[]) => list.filter((v) => v.name === name).length;
  if (isBlank(variable)) return undefined;
  if (!name) return "It needs a name.";
  if (name.includes("=")) return "A name has no =.";
  if (name !== name.trim() && named(was) === 0) return "It has a space at one end.";
  if (named(all) > Math.max(1, named(was))) return "This name is there twice.";
  const reference = valueFrom?.configMapKeyRef ?? valueFrom?.secretKeyRef;
  return reference && !(reference.name && reference.key) ? "It needs an object and a key." : undefined;
}

export function isValid(live: Workload, was: Values, values: Values): boolean {
  return !replicasMistake(live, was.replicas, values.replicas) && values.containers.every((container, i) => {
    const before = was.containers[i] ?? container;
    return !imageMistake(before.image, container.image) && !lineError(container.command) && !lineError(container.args) &&
      !allAmounts.some((key) => amountMistake(before, container, key)) &&
      !container.env.some((variable) => variableMistake(before.env, container.env, variable)) &&
      container.envFrom.every(({ configMapRef, secretRef }) => (configMapRef ?? secretRef)?.name);
  });
}
