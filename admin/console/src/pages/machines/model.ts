// A machine is a peer and its Node. A witness has no Node, and only administrators see peers.

import type { Node, Pod } from "../../api/kinds";
import type { Peer, Reference } from "../../api/site";
import { byText, quantity } from "../../model/format";
import { condition, isFinished, type State } from "../../model/pods";

export interface Machine {
  name: string;
  peer?: Peer;
  node?: Node;
}

export const drainAnnotation = "rookery.io/drain";

export function machinesOf(peers: Peer[], nodes: Node[]): Machine[] {
  const names = new Set([...peers.map((peer) => peer.name), ...nodes.map((node) => node.metadata.name)]);
  return [...names].sort(byText).map((name) => ({
    name, peer: peers.find((peer) => peer.name === name), node: nodes.find((node) => node.metadata.name === name),
  }));
}

export const isCordoned = ({ node }: Machine) => node?.spec?.unschedulable ?? false;

/** Whether a drain from the console has begun. It may have ended, too. */
export const hasDrain = (machine: Machine) => isCordoned(machine) && !!machine.node?.metadata.annotations?.[drainAnnotation];

const absences: Partial<Record<Peer["state"], State>> = {
  dead: { text: "Dead", tone: "bad", detail: "The other peers do not hear from it." },
  suspect: { text: "Suspect", tone: "warn", detail: "It has just stopped answering." },
  left: { text: "Stopped", tone: "warn", detail: "Its daemon has said goodbye." },
  joining: { text: "Joining", tone: "busy" },
};

const pressures = { MemoryPressure: "Short of memory", DiskPressure: "Short of disk", PIDPressure: "Short of processes" };

/** How a machine is, whether or not it is cordoned. Gossip's word comes first: without quorum, Nodes are not updated. */
export function machineState({ peer, node }: Machine): State {
  const absence = peer && absences[peer.state];
  if (absence && peer.off) return { text: "Off", tone: "idle", detail: "It is switched off on purpose." };
  if (absence) return absence;
  if (peer?.fault?.over) return { text: "Recovering", tone: "warn", detail: `A moment ago, ${peer.fault.cause}.` };
  if (peer?.fault) return { text: "Failing", tone: "bad", detail: `It cannot do its work: ${peer.fault.cause}.` };
  if (!node) return peer?.witness ? { text: "Ready", tone: "good" } : { text: "Starting", tone: "busy" };
  const ready = condition(node, "Ready");
  if (ready?.status !== "True") return { text: "Not ready", tone: "bad", detail: ready?.message };
  for (const [type, text] of Object.entries(pressures)) {
    const pressure = condition(node, type);
    if (pressure?.status === "True") return { text, tone: "warn", detail: pressure.message };
  }
  return peer?.diskFull ? { text: pressures.DiskPressure, tone: "warn" } : { text: "Ready", tone: "good" };
}

export const addressOf = ({ peer, node }: Machine) =>
  peer?.address ?? node?.status?.addresses?.find((address) => address.type === "InternalIP")?.address ?? "";

export function roleOf({ peer }: Machine): string {
  if (peer?.witness) return "witness";
  return { leader: "leader", voter: "voter", replica: "non-voter", "-": "" }[peer?.role ?? "-"];
}

/** The sum of what the containers of running pods have requested. */
export function requested(pods: Pod[], resource: "cpu" | "memory"): number {
  const containers = pods.filter((pod) => !isFinished(pod)).flatMap((pod) => pod.spec?.containers ?? []);
  return containers.reduce((sum, container) => sum + (quantity(container.resources?.requests?.[resource]) ?? 0), 0);
}

/** The workload of a pod, as far as the pod itself tells. */
export function workloadOf({ metadata: { name, namespace, labels, ownerReferences } }: Pod): Reference {
  const owner = ownerReferences?.find((reference) => reference.controller);
  const hash = `-${labels?.["pod-template-hash"] ?? ""}`;
  if (owner?.kind === "ReplicaSet" && owner.name.endsWith(hash)) {
    return { kind: "Deployment", namespace, name: owner.name.slice(0, -hash.length) };
  }
  return { kind: owner?.kind ?? "Pod", namespace, name: owner?.name ?? name };
}

/** A word that a POSIX shell takes as it is. An IPv6 address with a port has brackets, which it would not. */
export const shellWord = (text: string) => (/^[\w.:/=+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);
