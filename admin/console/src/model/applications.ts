// Puts objects together to what people call an application: a workload with its pods, addresses and claims.

import type { PodTemplateSpec } from "kubernetes-types/core/v1";
import type * as api from "../api/kinds";
import type { Problem } from "../api/site";
import { addressBook, type Address, type Ways } from "./addresses";
import { byText, groupBy } from "./format";
import {
  completed, condition, halted, isActive, isDone, isFinished, isReady, isUnknown, partlyStopped, podState, starting, stopped, type State,
} from "./pods";
import { claimOf } from "./volumes";

export type Workload = api.Deployment | api.StatefulSet | api.DaemonSet | api.ReplicaSet | api.CronJob | api.Job | api.Pod;

export interface Application {
  kind: keyof typeof api.workloads;
  namespace: string;
  name: string;
  object: Workload;
  template: PodTemplateSpec;
  /** The ReplicaSets of a Deployment, or the Jobs of a CronJob. */
  children: Workload[];
  pods: api.Pod[];
  ready: number;
  wanted: number;
  state: State;
  /** Those that it runs, or would run if it has no pods. */
  images: string[];
  services: api.Service[];
  addresses: Address[];
  /** The names of its claims; NAMESPACE/NAME for a borrowed one. */
  claims: string[];
}

const controllerOf = (object: api.Stored) => object.metadata.ownerReferences?.find((owner) => owner.controller)?.uid;

/** A workload is an application unless another workload controls it. What an operator has made is one. */
export function applications({ workloads, ...ways }: Ways & { workloads: Workload[] }): Application[] {
  const owned = groupBy(workloads, controllerOf);
  const known = new Set<string | undefined>(workloads.map((w) => w.metadata.uid));
  const lookUp = addressBook(ways);
  const all = workloads.filter((w) => !known.has(controllerOf(w))).map((object): Application => {
    const { name, namespace = "", uid } = object.metadata;
    const children = (owned.get(uid) ?? []).filter((w) => w.kind !== "Pod");
    const family = [object, ...[object, ...children].flatMap((w) => owned.get(w.metadata.uid) ?? [])];
    const pods = family.filter((w): w is api.Pod => w.kind === "Pod").sort((a, b) => byText(a.metadata.name, b.metadata.name));
    const template = templateOf(object);
    const volumes = [template, ...pods].flatMap((t) => t.spec?.volumes ?? []);
    const [reported, wanted] = numbers(object);
    const ready = object.kind?.endsWith("Job") || !pods.some(isUnknown) ? reported : Math.min(reported, pods.filter(isReady).length);
    return {
      kind: object.kind ?? "Pod", namespace, name, object, template, children, pods, ready, wanted,
      state: stateOf(object, pods, children),
      images: [...new Set(templatesInUse(object, children).flatMap((t) => t.spec?.containers.flatMap((c) => c.image ?? []) ?? []))],
      claims: [...new Set(volumes.flatMap((v) => claimOf(v) ?? []))],
      ...lookUp(namespace, template.metadata?.labels ?? {}),
    };
  });
  return all.sort((a, b) => byText(a.namespace, b.namespace) || byText(a.name, b.name));
}

/** The pod that a workload makes. A pod is its own. */
export function templateOf(object: Workload): PodTemplateSpec {
  switch (object.kind) {
    case "CronJob": return object.spec?.jobTemplate.spec?.template ?? {};
    case "Deployment": case "StatefulSet": case "DaemonSet": case "ReplicaSet": case "Job": return object.spec?.template ?? {};
    default: return object as api.Pod;
  }
}

/** A Deployment runs two versions during an update, and after an aborted one not the version that it names. */
function templatesInUse(object: Workload, children: Workload[]): PodTemplateSpec[] {
  const scaled = children.filter((child) => child.kind === "ReplicaSet" && child.spec?.replicas);
  return (scaled.length > 0 ? scaled : [object]).map(templateOf);
}

function numbers(object: Workload): [ready: number, wanted: number] {
  switch (object.kind) {
    case "Deployment": case "StatefulSet": case "ReplicaSet": return [object.status?.readyReplicas ?? 0, object.spec?.replicas ?? 1];
    case "DaemonSet": return [object.status?.numberReady ?? 0, object.status?.desiredNumberScheduled ?? 0];
    case "Job": return [object.status?.succeeded ?? 0, object.spec?.completions ?? 1];
    case "CronJob": return [object.status?.active?.length ?? 0, object.status?.active?.length ?? 0];
    default: return [isReady(object as api.Pod) ? 1 : 0, 1];
  }
}

/** Why a workload's pods are refused, and why its controller has given up. It passes the cases of the Go package health. */
export function verdictOn(object: api.Deployment | api.ReplicaSet | api.Job): { refused?: string; failure?: string } {
  const why = (type: string, status = "True") => {
    const found = object.status?.conditions?.find((c) => c.type === type && c.status === status);
    return found && (found.message ?? found.reason ?? type);
  };
  const observed = object.kind === "Deployment" && (object.status?.observedGeneration ?? 0) >= (object.metadata.generation ?? 0);
  return { refused: why("ReplicaFailure"), failure: observed ? why("Progressing", "False") : why("Failed") ?? why("FailureTarget") };
}

function stateOf(object: Workload, pods: api.Pod[], children: Workload[]): State {
  if (object.metadata.deletionTimestamp) return { text: "Deleting", tone: "busy" };
  const broken = pods.filter((pod) => !isFinished(pod)).map(podState).find((state) => state.tone === "bad");
  const unknown = pods.filter((pod) => isUnknown(pod) && !pod.metadata.deletionTimestamp).map(podState)[0];
  if (unknown && !broken) return unknown;
  switch (object.kind) {
    case "Pod": return podState(object);
    case "Job": return broken ?? jobState(object);
    case "CronJob": return broken ?? scheduleState(object, children as api.Job[]);
  }
  const [ready, wanted] = numbers(object);
  if (broken) return { ...broken, tone: ready > 0 ? "warn" : "bad" };
  const refused = (object.kind === "Deployment" || object.kind === "ReplicaSet") && verdictOn(object).refused;
  if (refused) return { text: "Pods refused", tone: ready > 0 ? "warn" : "bad", detail: refused };
  if (wanted === 0) return stopped;
  const halts = pods.filter(isActive).flatMap((pod) => halted(pod) ?? []);
  if (halts[0]) return halts.length < wanted ? partlyStopped : halts.find((state) => state !== stopped) ?? stopped;
  if (pods.length >= wanted && pods.every(isDone)) return completed;
  const update = updateState(object);
  if (update) return update;
  if (ready >= wanted) return { text: "Running", tone: "good" };
  return pods.some((pod) => podState(pod).tone === "warn") ? { text: "Not ready", tone: "warn" } : starting;
}

/** By the reason of a Deployment's condition Stalled. */
const takenBack: Record<string, string> = { UpdateAborted: "Update aborted", UpdateUndone: "Update undone" };

/** Old pods that a partition or the strategy OnDelete leaves are no update: they may stay for ever. */
function updateState(object: Workload): State | undefined {
  const updating: State = { text: "Updating", tone: "busy" };
  switch (object.kind) {
    case "Deployment": {
      const progress = condition(object, "Progressing"), { failure } = verdictOn(object);
      if (object.spec?.paused) return { text: "Paused", tone: "warn" };
      const text = takenBack[condition(object, "Stalled")?.reason ?? ""] ?? "Update failed";
      if (failure) return { text, tone: "warn", is: "update-ended", detail: failure };
      const { replicas = 0, updatedReplicas = 0 } = object.status ?? {};
      return updatedReplicas < replicas ? { ...updating, detail: progress?.message } : undefined;
    }
    case "StatefulSet": {
      const { type, rollingUpdate: { partition = 0 } = {} } = object.spec?.updateStrategy ?? {};
      const { replicas = 0, updatedReplicas = 0 } = object.status ?? {};
      return type !== "OnDelete" && updatedReplicas < replicas - partition ? updating : undefined;
    }
    case "DaemonSet": {
      if (object.spec?.updateStrategy?.type === "OnDelete") return undefined;
      const { updatedNumberScheduled = 0, currentNumberScheduled = 0 } = object.status ?? {};
      return updatedNumberScheduled < currentNumberScheduled ? updating : undefined;
    }
    default: return undefined;
  }
}

export function jobState(job: api.Job): State {
  const { failure } = verdictOn(job);
  if (failure) return { text: "Failed", tone: "bad", detail: failure };
  if (condition(job, "Complete")?.status === "True") return completed;
  return job.spec?.suspend ? { text: "Suspended", tone: "idle", is: "stopped" } : { text: "Running", tone: "busy" };
}

function scheduleState(cronJob: api.CronJob, runs: api.Job[]): State {
  const last = [...runs].sort((a, b) => byText(b.metadata.creationTimestamp, a.metadata.creationTimestamp))[0];
  const state = last && jobState(last);
  if (state?.tone === "busy") return state;
  if (cronJob.spec?.suspend) return { text: "Suspended", tone: "idle", is: "stopped" };
  return state?.tone === "bad" ? { ...state, text: "Last run failed" } : { text: "Scheduled", tone: "good" };
}

/** The texts of the critical problems, by their IDs. That of a workload without a ready pod is KIND/NAMESPACE/NAME. */
export const stallsIn = (problems: readonly Problem[] = []): Record<string, string> =>
  Object.fromEntries(problems.filter(({ severity }) => severity === "critical").map(({ id = "", what }) => [id, what]));

/** A pod that waits for a volume looks like one that starts. The peers tell them apart by how long it takes. */
export function withStall(app: Application, stalls: Record<string, string>): Application {
  const detail = stalls[`${app.kind.toLowerCase()}/${app.namespace}/${app.name}`];
  return detail && app.state.is === "starting" ? { ...app, state: { text: "Does not start", tone: "bad", detail } } : app;
}

export const needsAttention = ({ state }: Application) => state.tone === "bad" || state.tone === "warn";

/** The Compose project that it is part of, if any. */
export const projectOf = ({ object }: Application) => object.metadata.labels?.["compose.rookery.io/project"];

/** The name of its service in the Compose file, which may have characters that the workload's lacks. */
export function serviceOf({ object, name }: Application): string {
  try {
    const { services } = JSON.parse(object.metadata.annotations?.["compose.rookery.io/services"] ?? "") as { services: { service?: unknown }[] };
    return services.map(({ service }) => service).filter((service) => typeof service === "string").join(" + ") || name;
  } catch {
    return name; // it is of no project, or was spoiled by hand
  }
}

/** The services of each project together, and then the other applications. */
export const byProject = (all: readonly Application[]) =>
  all.toSorted((a, b) => Number(!projectOf(a)) - Number(!projectOf(b)) || byText(a.namespace, b.namespace) || byText(a.name, b.name));
