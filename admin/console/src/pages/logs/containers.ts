// Which containers of some pods have a log to read.
import type { ContainerStatus, Pod } from "kubernetes-types/core/v1";
import { startError } from "../../model/pods";
import type { Origin } from "./lines";

/**
 * A browser has one HTTP/2 connection to a peer for all its tabs, with 250 streams. Each log takes one for as long as
 * it is followed, and so does each watch.
 */
export const mostStreams = 30;

export interface Target extends Origin {
  /** A new pod of the same name has another. */
  key: string;
  namespace: string;
  running: boolean;
  /** Changes when there may be more to read than a request that has ended had. */
  run: string;
}

export interface Choice {
  /** "" is all. */
  pod: string;
  container: string;
  previous: boolean;
}

export function statusesOf({ status }: Pod): ContainerStatus[] {
  return [status?.containerStatuses, status?.initContainerStatuses, status?.ephemeralContainerStatuses]
    .flatMap((statuses) => statuses ?? []);
}

/** The names of the pods' containers, the main ones first. */
export function containerNames(pods: readonly Pod[]): string[] {
  const all = pods.flatMap(({ spec }) => [spec?.containers, spec?.initContainers, spec?.ephemeralContainers]);
  return [...new Set(all.flatMap((containers) => containers?.map(({ name }) => name) ?? []))];
}

const unstarted = ({ name, state, lastState }: ContainerStatus) =>
  (state?.running ? undefined : startError(name, state?.terminated ?? lastState?.terminated));

function hasLog(status: ContainerStatus, previous: boolean): boolean {
  const { state, lastState } = status;
  if (unstarted(status)) return false;
  return Boolean(lastState?.terminated ?? (previous ? undefined : state?.running ?? state?.terminated));
}

/** The chosen containers that have a log: those that run first, and of these the newest pods'. */
export function targetsOf(pods: readonly Pod[], choice: Choice): Target[] {
  const created = (pod: Pod) => pod.metadata?.creationTimestamp ?? "";
  return pods
    .filter((pod) => !choice.pod || pod.metadata?.name === choice.pod)
    .sort((a, b) => created(b).localeCompare(created(a)))
    .flatMap((pod) => statusesOf(pod)
      .filter((status) => (!choice.container || status.name === choice.container) && hasLog(status, choice.previous))
      .map((status) => targetOf(pod, status, choice.previous)))
    .sort((a, b) => Number(b.running) - Number(a.running));
}

function targetOf({ metadata }: Pod, status: ContainerStatus, previous: boolean): Target {
  const running = !previous && status.state?.running !== undefined;
  return {
    key: `${metadata?.uid ?? ""}/${status.name}`,
    namespace: metadata?.namespace ?? "",
    pod: metadata?.name ?? "",
    container: status.name,
    running,
    // A previous run is read once: it does not change under the eyes of who reads it.
    run: previous ? "" : `${status.restartCount}/${status.containerID ?? ""}/${String(running)}`,
  };
}

/** Why none of the chosen containers has a log. */
export function whyNone(pods: readonly Pod[], choice: Choice): string {
  const pod = pods.find((p) => !choice.pod || p.metadata?.name === choice.pod);
  if (!pod) return `${choice.pod ? `The pod ${choice.pod} is gone` : "There are no pods"}. A log lasts as long as its pod.`;
  const failed = statusesOf(pod).map(unstarted).find(Boolean);
  if (failed) return failed;
  if (choice.previous) return "No container has been restarted.";
  const waiting = statusesOf(pod).map(({ state }) => state?.waiting).find((w) => w && w.reason !== "PodInitializing");
  const why = waiting ?? pod.status?.conditions?.find((c) => c.type === "PodScheduled" && c.status === "False");
  return `No container has started yet${why ? `: ${why.message ?? why.reason ?? ""}` : "."}`;
}

/** The end of a pod's name that tells it from the others of an application. */
export function shortName(pod: string): string {
  return /-([a-z0-9]{5})$/.exec(pod)?.[1] ?? pod;
}
