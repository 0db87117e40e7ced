// What only Rookery knows, from /rookery/v1. The types follow those of package admin/adminapi.
// An administrator may ask for all namespaces at once; others get what is in theirs.

import { withMachines } from "../model/volumes";
import { namespaces, pathOf, type Stored } from "./kinds";
import type { Live } from "./live";
import { usePoll } from "./poll";
import { useScoped } from "./scoped";
import { user } from "./session";

export type Severity = "critical" | "warning" | "remark";

/** `kind` is one of Kubernetes, or "Peer". */
export interface Reference {
  kind: string;
  namespace?: string;
  name: string;
}

export interface Problem {
  id?: string;
  what: string;
  do: string;
  /** Absent: a warning. */
  severity?: Severity;
  since?: string;
  ended?: string;
  pending?: boolean;
  /** Of a failed machine: what runs, what has moved, and what is at risk. */
  story?: string;
  /** The ID of the problem from which it follows. */
  cause?: string;
  /** Of a remark: the ID of the problem whose end it tells. */
  ends?: string;
  object?: Reference;
  /** If the object is a Compose project's: their names in its files. */
  project?: string;
  service?: string;
  folder?: string;
  cure?: { action: string; label: string; object?: Reference };
  /** What `do` has a person look at. */
  see?: "events" | "logs" | "image" | "kept" | "backup";
  /** Of a Source: the workload whose crashes are the cause. */
  crashed?: Reference;
}

export interface Problems {
  problems?: Problem[];
  remarks?: Problem[];
}

export interface Peer {
  name: string;
  address: string;
  state: "alive" | "suspect" | "dead" | "left" | "joining";
  role: "leader" | "voter" | "replica" | "-";
  /** In nanoseconds. */
  roundTrip: number;
  version: string;
  joined: string;
  self?: boolean;
  witness?: boolean;
  hidden?: boolean;
  diskFull?: boolean;
  /** It is switched off on purpose, or may be. */
  off?: boolean;
  /** What it cannot do; `over`: it can again, and has yet to prove steady. */
  fault?: { cause: string; over?: boolean };
  outdated?: boolean;
}

export interface Survival {
  survives: boolean;
  summary: string;
  /** Why the address that clients use would not survive. */
  note?: string;
  risks?: { peer?: string; what: string; object?: Reference }[];
}

export interface Status extends Problems {
  peer: string;
  version: string;
  quorum: boolean;
  leader?: string;
  peers: Peer[];
  pods: { total: number; ready: number; byPeer?: Record<string, number> };
  network: string;
  engine: string;
  survival?: Survival;
}

export interface Metric {
  now: number | null;
  mean: number;
  peak: number;
  capacity?: number;
  /** Oldest first; null: not measured. */
  values: (number | null)[];
}

export interface Series extends Reference {
  cpu?: Metric;
  memory?: Metric;
  disk?: Metric;
}

export interface Usage {
  end: string;
  stepSeconds: number;
  nodes: Series[] | null;
  workloads: Series[] | null;
  volumes: Series[] | null;
  missing?: { peer: string; why: string }[];
}

export interface Copy {
  peer: string;
  /** When the copy was all that there was; absent: there is none yet. */
  at?: string;
  unknown?: string;
  outdated?: boolean;
  /** Its peer does not answer. `useVolumes` makes it `unknown` then. */
  away?: boolean;
  /** It has every write that was synced, also those after `at`. */
  synchronous?: boolean;
}

export interface Volume {
  name: string;
  /** NAMESPACE/NAME */
  claim?: string;
  /** PROJECT/SOURCE, if the claim has one. */
  alias?: string;
  kind: "local" | "replicated";
  bytes: number;
  used?: number;
  peer: string;
  synchronous?: "true" | "strict";
  /** Why it is not synchronous although that is its default. `what` continues the volume's name. */
  direct?: { what: string; do: string };
  copies?: Copy[];
  waits?: string;
  importing?: boolean;
  /** Set by `useVolumes`: its peer does not answer, or is none of the site any more. */
  away?: boolean;
  removed?: boolean;
}

/** What `rookery status` shows. Only an administrator gets a value. */
export const useStatus = () => usePoll<Status>(user.value?.admin ? "/rookery/v1/status" : null);

/** Problems and remarks, the gravest first: the site's for an administrator, else the namespace's. */
export function useProblems(namespace: string | null): Live<Problems> {
  return useScoped<Problems>(namespace ?? "", {
    route: namespace === null ? null : "problems", ofSite: "status",
    join: (all) => ({ problems: all.flatMap((one) => one.problems ?? []), remarks: all.flatMap((one) => one.remarks ?? []) }),
  });
}

/** The problems and remarks about some objects of a namespace. */
export function useProblemsOf(namespace: string, about: (object: Reference) => boolean): Problem[] {
  const { problems = [], remarks = [] } = useProblems(namespace).value ?? {};
  return [...problems, ...remarks].filter(({ object }) => object?.namespace === namespace && about(object));
}

const concatenated = <T>(lists: (T[] | null)[]) => lists.flatMap((list) => list ?? []);

/** The problems of the last six weeks, the oldest first. */
export const useProblemHistory = (namespace: string) => useScoped<Problem[] | null>(namespace, {
  route: "problems/history", seconds: 30,
  join: (all) => concatenated(all).sort((a, b) => Date.parse(a.since ?? "") - Date.parse(b.since ?? "")),
});

/** An administrator gets those of all namespaces. */
export function useVolumes(namespace: string): Live<Volume[] | null> {
  const { value, failure } = useScoped<Volume[] | null>(namespace, { route: "volumes", join: concatenated });
  const { peer = "", peers = [] } = user.value ?? {}, machines = [{ name: peer, alive: true }, ...peers];
  return { value: value && value.map((volume) => withMachines(volume, machines)), failure };
}

export interface UsageQuery {
  of: "nodes" | "workloads" | "volumes";
  name?: string;
  /** Go durations: "24h", "5m". */
  since?: string;
  step?: string;
}

/** The history of use, which is sampled once a minute. */
export function useUsage(namespace: string, query: UsageQuery): Live<Usage> {
  const within = user.value?.admin && namespace ? { namespace } : undefined;
  const open = query.of !== "nodes" || user.value?.admin;
  return useScoped<Usage>(namespace, {
    route: open ? `usage?${String(new URLSearchParams({ ...query, ...within }))}` : null, seconds: 30,
    join: (all) => ({
      ...all[0], workloads: all.flatMap((one) => one.workloads ?? []), volumes: all.flatMap((one) => one.volumes ?? []),
    }),
  });
}

/** Since when problems can be known: when the oldest peer joined, or for other users when the namespace was made. */
export function useFounded(namespace: string): string | undefined {
  const joined = useStatus().value?.peers.map((peer) => peer.joined).sort()[0];
  const own = usePoll<Stored>(user.value?.admin || !namespace ? null : pathOf(namespaces, "", namespace), 600).value;
  return joined ?? own?.metadata.creationTimestamp;
}
