// How a pod is.

import type { ContainerStateTerminated, ContainerStatus, PodCondition } from "kubernetes-types/core/v1";
import type { Pod } from "../api/kinds";
import { claimOf } from "./volumes";

/** The colour of a state: it works, it is on its way, it needs a look, it is broken, or it rests. */
export type Tone = "good" | "busy" | "warn" | "bad" | "idle";

export interface State {
  text: string;
  tone: Tone;
  /** More about it, if the API says more. */
  detail?: string;
  /** What it is, where code has to know: `text` is only shown. */
  is?: "starting" | "stopped" | "partly-stopped" | "completed" | "update-ended" | "nearly-full";
  /** Of a pod: the reason that the peers' verdict has, too. */
  obstacle?: string;
}

export const starting: State = { text: "Starting", tone: "busy", is: "starting" };
export const completed: State = { text: "Completed", tone: "idle", is: "completed" };
export const stopped: State = { text: "Stopped", tone: "idle", is: "stopped" };
export const partlyStopped: State = { text: "Partly stopped", tone: "good", is: "partly-stopped" };
const stopping: State = { text: "Stopping", tone: "busy" };
const paused: State = { text: "Paused", tone: "idle", detail: "`rookery compose unpause` lets it go on." };

/** The condition of a type, of any object. */
export const condition = <C extends { type: string }>(object: { status?: { conditions?: C[] } }, type: string) =>
  object.status?.conditions?.find((c) => c.type === type);

export const isReady = (pod: Pod) => condition(pod, "Ready")?.status === "True";

export const isFinished = (pod: Pod) => pod.status?.phase === "Succeeded" || pod.status?.phase === "Failed";

/** Whether a pod counts as one of its workload. One that is deleted does not: on a dead machine it stays for long. */
export const isActive = (pod: Pod) => !isFinished(pod) && !pod.metadata.deletionTimestamp;

/** Of its init containers, and then of the others. */
export const statusesOf = (pod: Pod) => [...(pod.status?.initContainerStatuses ?? []), ...(pod.status?.containerStatuses ?? [])];

export const restarts = (pod: Pod) => statusesOf(pod).reduce((n, c) => n + c.restartCount, 0);

/** Why the program of a container could not be started, without the runtime's preamble; undefined if it could. */
export function startError(container: string, end?: ContainerStateTerminated): string | undefined {
  const why = end?.message?.replace(/^.*unable to start container process: |: OCI runtime attempted.*/gs, "");
  return end?.reason === "StartError" ? `${container} could not start: ${why ?? end.reason}` : undefined;
}

/**
 * A pod that was last reported ready is not known to be if its machine is `away`. Nor is one that may be fenced, while there
 * is no quorum: its machine could not report that.
 */
export function doubted(pod: Pod, away: readonly string[], noQuorum = false): Pod {
  const machine = pod.spec?.nodeName ?? "";
  const message = away.includes(machine) ? `Its machine ${machine} does not answer.`
    : noQuorum && mayBeFenced(pod) && "Without a quorum, pods that must not run twice are paused. This may be one.";
  const stale = isReady(pod) || condition(pod, "Ready")?.reason === "NodeStatusUnknown";
  return message && stale ? { ...pod, status: { ...pod.status, conditions: [], reason: unknown, message } } : pod;
}

const mayBeFenced = ({ metadata, spec }: Pod) => !!metadata.ownerReferences?.some(({ kind }) => kind === "StatefulSet") ||
  !!spec?.volumes?.some((volume) => claimOf(volume) ?? volume.ephemeral);

const unknown = "Unknown";

export const isUnknown = (pod: Pod) => pod.status?.reason === unknown;

/** What a container with Docker's lifecycle reports: its health, or that it has exited and stays so. */
const lifecycleOf = (pod: Pod, container: string) => condition(pod, `state.rookery.io/${container}`);

const hasCompleted = (pod: Pod, { name, state }: ContainerStatus) =>
  state?.terminated?.exitCode === 0 && lifecycleOf(pod, name)?.reason === "Exited";

/** Whether all its containers have exited with 0 and stay so. Such a pod is not ready, and lacks nothing. */
export const isDone = (pod: Pod) => !!pod.status?.containerStatuses?.length && pod.status.containerStatuses
  .every((status) => hasCompleted(pod, status) && !haltOf(pod, status));

/** What a user's order has made of a container; undefined if it is to run. */
function haltOf(pod: Pod, { name, state }: ContainerStatus): State | undefined {
  try {
    const { verb } = JSON.parse(pod.metadata.annotations?.[`order.rookery.io/${name}`] ?? "") as { verb?: unknown };
    if (verb === "pause") return paused;
    return verb === "stop" || verb === "kill" ? state?.running ? stopping : stopped : undefined;
  } catch {
    return undefined; // it has no order, or one that its peer ignores too
  }
}

/** The state of a pod in which a user has stopped or paused a container. Such a pod is not ready on purpose. */
export function halted(pod: Pod): State | undefined {
  const all = pod.status?.containerStatuses ?? [], halts = all.flatMap((status) => haltOf(pod, status) ?? []);
  if (halts.length > 0 && all.some((status) => !haltOf(pod, status) && !hasCompleted(pod, status))) return partlyStopped;
  return halts.find((state) => state !== stopped) ?? halts[0];
}

const obstructed = (obstacle: string, detail?: string): State => ({ text: obstacle, tone: "bad", obstacle, detail });

/** What keeps a container from working; undefined if it runs, or only takes its time. */
export function obstacleOf({ state, lastState }: ContainerStatus, told?: PodCondition): State | undefined {
  const { waiting: { reason, message } = {}, terminated: end, running } = state ?? {};
  if (running && told?.reason === "Unhealthy") return obstructed(told.reason, told.message);
  if (end?.exitCode) return obstructed(told?.reason === "Exited" ? told.reason : end.reason ?? "Error", end.message);
  if (reason === "CrashLoopBackOff" && lastState?.terminated?.reason === "ContainerStatusUnknown") {
    return obstructed("Interrupted", "It stopped with its machine or sandbox, and restarts after a back-off.");
  }
  return reason && !["ContainerCreating", "PodInitializing"].includes(reason) ? obstructed(reason, message) : undefined;
}

/** Kubernetes' reasons for the user of a Compose project, who need not know them. */
const plainReasons = new Map([
  ["CrashLoopBackOff", "Keeps crashing"], ["OOMKilled", "Out of memory"], ["Unschedulable", "No machine fits"],
  ...["ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"].map((reason) => [reason, "Image missing"] as const),
  ...["CreateContainerConfigError", "CreateContainerError", "RunContainerError", "StartError"].map((reason) => [reason, "Cannot start"] as const),
]);

/** A pod's state: plain for a Compose project, else in kubectl's words. It passes the cases of the Go package health. */
export function podState(pod: Pod): State {
  const state = kubectlState(pod), plain = pod.metadata.labels?.["compose.rookery.io/project"] && plainReasons.get(state.obstacle ?? "");
  return plain ? { ...state, text: plain } : state;
}

function kubectlState(pod: Pod): State {
  const { phase = "Pending", reason, message } = pod.status ?? {};
  if (pod.metadata.deletionTimestamp) return { text: "Terminating", tone: "busy" };
  if (phase === "Succeeded" || isDone(pod)) return completed;
  if (reason) return isUnknown(pod) ? { text: reason, tone: "warn", detail: message } : obstructed(reason, message);
  const obstacle = statusesOf(pod).filter((status) => !haltOf(pod, status))
    .map((status) => obstacleOf(status, lifecycleOf(pod, status.name))).find(Boolean) ?? halted(pod);
  if (obstacle) return obstacle;
  if (phase === "Failed") return { text: phase, tone: "bad", detail: message };
  if (isReady(pod)) return { text: "Running", tone: "good" };
  const scheduled = condition(pod, "PodScheduled");
  if (scheduled?.reason === "Unschedulable") return obstructed(scheduled.reason, scheduled.message);
  if (phase === "Running") return { text: "Not ready", tone: "warn" };
  return pod.spec?.nodeName ? starting : { text: phase, tone: "busy" };
}
