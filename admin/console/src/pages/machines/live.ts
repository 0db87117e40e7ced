// What the pages of machines follow.

import * as kinds from "../../api/kinds";
import { url } from "../../api/client";
import { settled, type Live } from "../../api/live";
import { usePoll } from "../../api/poll";
import { user } from "../../api/session";
import { useStatus } from "../../api/site";
import { useList } from "../../api/watch";
import { drainAnnotation, hasDrain, machinesOf, type Machine } from "./model";

export function useMachines(): Live<Machine[]> {
  const nodes = useList(kinds.nodes, ""), status = useStatus();
  if (!nodes.value || (user.value?.admin && !settled(status))) return { failure: nodes.failure };
  return { value: machinesOf(status.value?.peers ?? [], nodes.value), failure: nodes.failure ?? status.failure };
}

interface Leaving {
  outlook: "leaves" | "stays" | "stuck";
  why?: string;
}

/** drain.Report */
export interface Drain {
  phase: "planned" | "asked" | "draining" | "blocked" | "drained";
  since?: string;
  gone: number;
  pods: (Leaving & { namespace: string; name: string; uid: string; terminating?: boolean; down?: boolean; loses?: string })[];
  volumes: (Leaving & { name: string; claim?: string })[];
  warnings?: string[];
}

export const drainPath = (name: string) => url`/rookery/v1/nodes/${name}/drain`;

/** The drain that was asked for; no value if there is none. */
export function useDrain(machine: Machine): Live<Drain> {
  // The fragment is not sent. It keeps the end of an earlier drain from being shown for a new one.
  const since = /"since":"([^"]*)"/.exec(machine.node?.metadata.annotations?.[drainAnnotation] ?? "")?.[1] ?? "";
  const live = usePoll<Drain>(hasDrain(machine) ? drainPath(machine.name) + url`#${since}` : null, 2);
  return live.value?.phase === "planned" ? {} : live;
}
