// The states of pods and containers, with their reasons.

import type { ContainerStatus } from "kubernetes-types/core/v1";
import type { Job, Pod } from "../../api/kinds";
import { jobState } from "../../model/applications";
import { completed, condition, obstacleOf, podState, startError, statusesOf, type State } from "../../model/pods";

/** How a container that waits for its restart has ended. */
function lastEnd({ name, lastState }: ContainerStatus): string | undefined {
  const end = lastState?.terminated;
  if (!end) return undefined;
  if (end.reason === "OOMKilled") return `${name} ran out of memory.`;
  return startError(name, end) ?? `${name} ended with exit code ${end.exitCode}.`;
}

/** Also says what a pod waits for that is held back or not ready. */
export function stateOf(pod: Pod): State {
  const state = podState(pod), gates = pod.spec?.schedulingGates?.map(({ name }) => name) ?? [];
  const looping = statusesOf(pod).find((status) => status.state?.waiting?.reason === "CrashLoopBackOff");
  if (looping && state.obstacle === "CrashLoopBackOff") return { ...state, detail: lastEnd(looping) ?? state.detail };
  if (state.detail ?? pod.metadata.deletionTimestamp) return state;
  if (gates.length > 0) return { ...state, detail: `It waits for ${gates.join(", ")}.` };
  const unmet = state.tone === "warn" ? pod.status?.conditions?.find((c) => c.status !== "True" && c.message) : undefined;
  return { ...state, detail: unmet?.message };
}

/** The state of a run. If it has failed and a pod of it is left, that says why. */
export function runState(job: Job, pods: readonly Pod[]): State {
  const state = jobState(job), failed = pods.flatMap(statusesOf).find((status) => status.state?.terminated?.exitCode);
  const exhausted = condition(job, "Failed")?.reason === "BackoffLimitExceeded";
  return exhausted && failed ? { ...state, detail: lastEnd({ ...failed, lastState: failed.state }) } : state;
}

export function containerState(status: ContainerStatus | undefined): State {
  const { running, terminated } = status?.state ?? {};
  if (running) return status?.ready ? { text: "Running", tone: "good" } : { text: "Not ready", tone: "warn" };
  if (terminated?.exitCode === 0) return completed;
  if (terminated) return { text: terminated.reason ?? "Error", tone: "bad", detail: `Exit code ${terminated.exitCode}` };
  const state = status && obstacleOf(status);
  if (!state) return { text: "Waiting", tone: "busy" };
  return state.obstacle === "CrashLoopBackOff" ? { ...state, detail: lastEnd(status) ?? state.detail } : state;
}
