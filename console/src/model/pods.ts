// How a pod is.

import type { ContainerStateTerminated } from "kubernetes-types/core/v1";
import type { Pod } from "../api/kinds";
import { claimOf } from "./volumes";

/** The colour of a state: it works, it is on its way, it needs a look, it is broken, or it rests. */
export type Tone = "good" | "busy" | "warn" | "bad" | "idle";

export interface State {
  text: string;
  tone: Tone;
  /** More about it, if the API says more. */
  detail?: string;
}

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
    : noQuorum && mayBeFenced(pod) && "Without a quorum, pods that must not run twice are stopped. This may be one.";
  return message && isReady(pod) ? { ...pod, status: { ...pod.status, conditions: [], reason: unknown, message } } : pod;
}

const mayBeFenced = ({ metadata, spec }: Pod) => !!metadata.ownerReferences?.some(({ kind }) => kind === "StatefulSet") ||
  !!spec?.volumes?.some((volume) => claimOf(volume) ?? volume.ephemeral);

const unknown = "Unknown";

export const isUnknown = (pod: Pod) => pod.status?.reason === unknown;

/** A pod's state, in kubectl's words where it has some. */
export function podState(pod: Pod): State {
  const { phase = "Pending", reason, message } = pod.status ?? {};
  if (pod.metadata.deletionTimestamp) return { text: "Terminating", tone: "busy" };
  if (phase === "Succeeded") return { text: "Completed", tone: "idle" };
  if (reason) return { text: reason, tone: isUnknown(pod) ? "warn" : "bad", detail: message };
  for (const { state } of statusesOf(pod)) {
    const why = state?.waiting ?? (state?.terminated?.exitCode ? state.terminated : undefined);
    if (why?.reason && !["ContainerCreating", "PodInitializing"].includes(why.reason)) {
      return { text: why.reason, tone: "bad", detail: why.message };
    }
  }
  if (phase === "Failed") return { text: phase, tone: "bad", detail: message };
  if (isReady(pod)) return { text: "Running", tone: "good" };
  const scheduled = condition(pod, "PodScheduled");
  if (scheduled?.reason === "Unschedulable") return { text: scheduled.reason, tone: "bad", detail: scheduled.message };
  return phase === "Running" ? { text: "Not ready", tone: "warn" } : { text: pod.spec?.nodeName ? "Starting" : phase, tone: "busy" };
}
