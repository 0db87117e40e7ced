// The versions of a workload, from its ReplicaSets or ControllerRevisions.

import type { Container, PodTemplateSpec } from "kubernetes-types/core/v1";
import type { Pod, Stored } from "../../api/kinds";
import { same } from "../../editor/json";
import { templateOf, type Application } from "../../model/applications";
import { withShortDigest } from "../../model/images";
import { isActive } from "../../model/pods";
import { ownedBy } from "./family";

export interface ControllerRevision extends Stored {
  revision: number;
  data?: { spec?: { template?: PodTemplateSpec & { $patch?: string } } };
}

export interface Version {
  number: number;
  /** What its pods, and the Checkpoints with its data, know it by. */
  hash: string;
  template: PodTemplateSpec;
  created: string;
  /** Those that have not ended. */
  pods: Pod[];
  /** In a few words, how it differs from the one before. */
  summary: string;
  /** Its kubernetes.io/change-cause, unless it has only inherited that. */
  cause?: string;
}

export const hasVersions = ({ kind }: Application) => ["Deployment", "StatefulSet", "DaemonSet"].includes(kind);

/** The newest first. `revisions` are those of the namespace. */
export function versionsOf(app: Application, revisions: readonly ControllerRevision[]): Version[] {
  const label = app.kind === "Deployment" ? "pod-template-hash" : "controller-revision-hash";
  const of = ({ metadata }: Stored, number: number, stored: PodTemplateSpec & { $patch?: string } = {}) => {
    const hash = app.kind === "StatefulSet" ? metadata.name : metadata.labels?.[label] ?? "";
    const pods = app.pods.filter((pod) => pod.metadata.labels?.[label] === hash && isActive(pod));
    const template = structuredClone(stored);
    delete template.$patch;
    if (template.metadata) template.metadata = { ...template.metadata, creationTimestamp: undefined };
    delete template.metadata?.labels?.["pod-template-hash"];
    const cause = metadata.annotations?.["kubernetes.io/change-cause"];
    return { number, hash, template, pods, cause, created: metadata.creationTimestamp };
  };
  const numberOf = ({ metadata }: Stored) => Number(metadata.annotations?.["deployment.kubernetes.io/revision"]) || 0;
  const all = app.kind === "Deployment"
    ? app.children.map((set) => of(set, numberOf(set), templateOf(set)))
    : revisions.filter((r) => ownedBy(r, app.object)).map((r) => of(r, r.revision, r.data?.spec?.template));
  return all.sort((a, b) => b.number - a.number).map((version, i) => {
    const before = all[i + 1], { template, cause } = version;
    return {
      ...version, cause: cause === before?.cause ? undefined : cause,
      summary: before ? summary(before.template, template) : `Image ${imagesOf(template).join(", ")}`,
    };
  });
}

/** An image without its registry and path. */
const shortImage = (image = "") => withShortDigest(image.replace(/^.*\//, ""));

export const imagesOf = ({ spec }: PodTemplateSpec) => [...new Set(spec?.containers.map((c) => shortImage(c.image)))];

/** The keys whose values differ. */
function differing<T extends object>(a: T | undefined, b: T | undefined): string[] {
  return (Object.keys({ ...a, ...b }) as (keyof T & string)[]).filter((key) => !same(a?.[key], b?.[key]));
}

const words: Partial<Record<string, string>> = {
  "kubectl.kubernetes.io/restartedAt": "restart", "rookery.io/reloaded": "new configuration",
  "rookery.io/image-digests": "newer image", "compose.rookery.io/images": "newer image",
  resources: "requests and limits", envFrom: "variables", args: "command", volumeMounts: "volumes",
  readinessProbe: "probes", livenessProbe: "probes", startupProbe: "probes",
};

function ofContainer(before: Container | undefined, after: Container | undefined, name: string): string[] {
  if (!before || !after) return [`${after ? "with" : "without"} container ${name}`];
  const variables = ({ env = [] }: Container) => Object.fromEntries(env.map((v) => [v.name, v]));
  return differing(before, after).flatMap((key) => {
    if (key === "image") return `image ${shortImage(after.image)}`;
    if (key !== "env") return words[key] ?? key;
    const names = differing(variables(before), variables(after));
    return names.length === 1 ? `variable ${names.join()}` : "variables";
  });
}

/** "Image hello:2, variable MODE" */
export function summary(before: PodTemplateSpec, after: PodTemplateSpec): string {
  const containers = ({ spec }: PodTemplateSpec) =>
    new Map([...(spec?.containers ?? []), ...(spec?.initContainers ?? [])].map((c) => [c.name, c]));
  const [a, b] = [containers(before), containers(after)];
  const all = [
    ...[...new Set([...b.keys(), ...a.keys()])].flatMap((name) => ofContainer(a.get(name), b.get(name), name)),
    ...differing(before.spec, after.spec).filter((key) => key !== "containers" && key !== "initContainers"),
    ...differing(before.metadata?.annotations, after.metadata?.annotations).map((key) => words[key] ?? "annotations"),
    ...differing(before.metadata?.labels, after.metadata?.labels).map(() => "labels"),
  ];
  return ([...new Set(all)].join(", ") || "other settings").replace(/^./, (first) => first.toUpperCase());
}

/** What the console reads of package checkpoint's. */
export interface Checkpoint extends Stored {
  spec: { workloads?: { kind: string; name: string; revision?: string }[]; by?: string; undo?: { id: string } };
  status?: {
    phase?: string;
    message?: string;
    takenAt?: string;
    outcome?: { undone?: { id: string; at: string; refused?: string; left?: string[] } };
  };
}

export const entryOf = ({ spec }: Checkpoint, app: Application) =>
  spec.workloads?.find(({ kind, name }) => kind === app.kind && name === app.name);

/** The newest Checkpoint of a version, if it has data to offer. The peer decides whether it can be restored. */
export function dataOf(app: Application, version: Version, newestFirst: readonly Checkpoint[]): Checkpoint | undefined {
  const newest = newestFirst.find((checkpoint) => entryOf(checkpoint, app)?.revision === version.hash);
  return newest?.status?.phase === "Taken" ? newest : undefined;
}
