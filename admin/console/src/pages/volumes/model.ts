// What is said of claims, copies and snapshots, and what deleting one comes to.

import type { Claim, Stored } from "../../api/kinds";
import type { Copy } from "../../api/site";
import { managerOf } from "../../editor/manager";
import type { Application } from "../../model/applications";
import { bytes, quantity } from "../../model/format";
import type { State } from "../../model/pods";
import { aliasOf, borrowersOf } from "../../model/volumes";
import type { Snapshot, Volume } from "./types";

export const scheduleKey = "rookery.io/snapshots";
export const scheduledLabel = "rookery.io/snapshots-of";
const limitKey = "rookery.io/size-limit";

/** A claim with all that is known of it. */
export interface Holding {
  namespace: string;
  name: string;
  /** What it is called on a page. */
  alias: string;
  claim: Claim;
  /** Absent if it has none, or none of Rookery's own. */
  volume?: Volume;
  /** In bytes; 0: there is no limit. */
  size: number;
  used?: number;
  /** Those that name the claim, and the names of their pods that have it. */
  applications: Application[];
  pods: { name: string; finished: boolean }[];
}

export const requestOf = (claim: Claim) => quantity(claim.spec?.resources?.requests?.storage) ?? 0;

export function holding(claim: Claim, volume: Volume | undefined, all: Application[], measured?: number): Holding {
  const { name, namespace = "", annotations } = claim.metadata;
  const mounts = (pod: Application["pods"][number]) => pod.spec?.volumes?.some((v) =>
    (v.ephemeral ? `${pod.metadata.name}-${v.name}` : v.persistentVolumeClaim?.claimName) === name);
  const ofTemplate = ({ object, name: set }: Application) => object.kind === "StatefulSet" &&
    object.spec?.volumeClaimTemplates?.some((t) => name.replace(/-\d+$/, "") === `${t.metadata?.name ?? ""}-${set}`);
  const applications = all.filter((a) =>
    a.namespace === namespace && (a.claims.includes(name) || a.pods.some(mounts) || ofTemplate(a)));
  const pods = applications.flatMap((a) => a.pods).filter(mounts)
    .map((pod) => ({ name: pod.metadata.name, finished: /^(Succeeded|Failed)$/.test(pod.status?.phase ?? "") }));
  const size = annotations?.[limitKey] === "none" ? 0 : quantity(claim.status?.capacity?.storage) ?? requestOf(claim);
  return { namespace, name, alias: aliasOf(claim), claim, volume, size, used: volume?.used ?? measured, applications, pods };
}

export const lacksFiles = (volume?: Volume) => !!volume?.importing || !!volume?.restoring;

export const kindOf = ({ kind, synchronous }: Volume) =>
  (synchronous === "strict" ? "strictly synchronous" : synchronous ? "synchronous" : kind);

/** Whether its only files were on a machine that was removed. */
export const isLost = (volume?: Volume) => volume?.kind === "local" && !!volume.removed && !lacksFiles(volume);

export const isInUse = ({ claim, pods }: Holding) => pods.some((pod) => !pod.finished) || borrowersOf(claim).length > 0;

/** The gravest thing that there is to say. */
export function claimState(held: Holding): State {
  const { claim, volume, size, used = 0 } = held, inUse = isInUse(held);
  if (claim.metadata.deletionTimestamp) return { text: "Being deleted", tone: "warn" };
  if (claim.status?.phase === "Lost") return { text: "Lost", tone: "bad" };
  if (claim.status?.phase !== "Bound") {
    return inUse ? { text: "Pending", tone: "warn" } : { text: "Waits for a pod", tone: "idle" };
  }
  if (lacksFiles(volume)) return { text: "Waits for its files", tone: "warn" };
  if (isLost(volume)) return { text: "Lost", tone: "bad", detail: `${volume?.peer ?? ""} was removed` };
  if (volume?.waits) return { text: "Waiting", tone: "bad", detail: volume.waits };
  if (volume?.away) return { text: "Machine away", tone: "bad", detail: `${volume.peer} does not answer` };
  if (size > 0 && used >= 0.9 * size) return { text: "Nearly full", tone: "warn", is: "nearly-full" };
  const copies = volume?.copies ?? [];
  if (copies.some((c) => c.away)) return { text: "Copy away", tone: "warn" };
  if (copies.some((c) => c.unknown ?? (c.at && c.outdated))) return { text: "Copy behind", tone: "warn" };
  if (copies.some((c) => !c.at)) return { text: "First copy", tone: "busy" };
  return inUse ? { text: "In use", tone: "good" } : { text: "Not in use", tone: "idle" };
}

export function copyState({ at, outdated, unknown, away }: Copy): State {
  if (away) return { text: "Away", tone: "warn", detail: unknown };
  if (unknown) return { text: "Not known", tone: "warn", detail: unknown };
  if (!at) return { text: "Not yet", tone: "busy" };
  return outdated ? { text: "Outdated", tone: "warn" } : { text: "In sync", tone: "good" };
}

/** What becomes of the data when a claim is deleted. `policy` is its PersistentVolume's, if the user may read that. */
export function fate({ claim, volume, name }: Holding, policy?: string): { kept: boolean; text: string } {
  if (!claim.spec?.volumeName) return { kept: true, text: "It has no volume yet, so there is no data to lose." };
  if (policy === "Retain") {
    return { kept: true, text: "Its PersistentVolume has the reclaim policy Retain, and stays with all its files." };
  }
  if (!volume) {
    const text = "Rookery does not keep its files: the reclaim policy of its PersistentVolume may delete them for good.";
    return { kept: false, text };
  }
  const owner = claim.metadata.ownerReferences?.find((o) => o.controller && o.kind === "Pod");
  const ephemeral = owner && !name.endsWith(`-${owner.name}`);
  const asked = claim.metadata.annotations?.["rookery.io/keep-deleted"] ?? "";
  const time = /^(0|([\d.]+(ms|[smhdw]))+)$/.test(asked) ? asked : ephemeral ? "0" : "a day";
  if (time !== "a day" && !/[1-9]/.test(time)) {
    return { kept: false, text: "Its files and their copies are deleted at once, for good." };
  }
  const text = `Its files are kept for ${time}, or less if a disk fills up, and then deleted for good. ` +
    "Until then an administrator can restore them.";
  return { kept: true, text };
}

/** What made an object, and may undo a change of it: "the Source shop". */
export function makerOf({ metadata }: Stored): string | undefined {
  const manager = managerOf(metadata);
  return manager && `${manager.what} ${manager.name}`;
}

/** A quantity in the largest binary unit that gives a whole number. */
export function asQuantity(n: number): string {
  const power = [4, 3, 2, 1].find((p) => n % 1024 ** p === 0) ?? 0;
  return `${n / 1024 ** power}${["", "Ki", "Mi", "Gi", "Ti"][power] ?? ""}`;
}

/** What is wrong with the new size of a claim that has asked for so many bytes. */
export function sizeFault(text: string, now: number): string | undefined {
  const size = quantity(text);
  if (size === undefined) return "Write a size such as 500Mi or 20Gi.";
  if (/^[\d.]+$/.test(text) && size <= now) return `Add the unit, as in ${text}Gi.`;
  return size > now ? undefined : `A volume can only grow: it has ${bytes(now)}.`;
}

/** What is wrong with the name of a new object. */
export function nameFault(name: string): string | undefined {
  const valid = name.length <= 253 && name.split(".").every((part) => /^[a-z0-9]([-a-z0-9]*[a-z0-9])?$/.test(part));
  return valid ? undefined : "Use lower case letters, digits and dashes.";
}

/** NAMESPACE/NAME as a pair. */
export function split(claim: string): [namespace: string, name: string] {
  const [namespace = "", name = ""] = claim.split("/");
  return [namespace, name];
}

/** The time of a snapshot's files. Of a volume that was idle when it was taken, its status has that of an earlier copy. */
export function takenAt({ metadata: { creationTimestamp: asked }, spec, status }: Snapshot): string {
  const stated = status?.creationTime ?? asked;
  return spec.source.persistentVolumeClaimName && Date.parse(stated) < Date.parse(asked) ? asked : stated;
}

export function originOf({ metadata: { labels = {} } }: Snapshot) {
  if (labels["rookery.io/checkpoint-of"]) return "Checkpoint";
  if (labels["rookery.io/replaced-of"]) return "Before a file was restored";
  if (labels["rookery.io/recent-of"]) return "Automatic";
  return labels[scheduledLabel] ? "Scheduled" : "Manual";
}

export function snapshotState({ metadata, status }: Snapshot): State {
  if (metadata.deletionTimestamp) return { text: "Being deleted", tone: "busy" };
  if (status?.error) return { text: "Failed", tone: "bad", detail: status.error.message };
  return status?.readyToUse ? { text: "Ready", tone: "good" } : { text: "Being taken", tone: "busy" };
}
