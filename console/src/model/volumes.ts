// Volumes and their copies, as all pages show them.

import type { Volume as PodVolume } from "kubernetes-types/core/v1";
import type { Claim } from "../api/kinds";
import type { Volume } from "../api/site";

/**
 * Marks what is on machines that are away or removed. The copy of an idle volume lacks nothing, and so has no age, even on a
 * dead machine; but it protects against nothing there.
 */
export function withMachines(volume: Volume, machines: readonly { name: string; alive: boolean }[]): Volume {
  const find = (peer: string) => machines.find(({ name }) => name === peer), home = find(volume.peer);
  return {
    ...volume,
    away: home?.alive === false,
    removed: !home && volume.peer !== "",
    copies: volume.copies?.map((copy) =>
      (copy.away || find(copy.peer)?.alive === false ? { peer: copy.peer, away: true, unknown: "it does not answer" } : copy)),
  };
}

/** The claim of a pod's volume: NAME, or NAMESPACE/NAME if it is borrowed. See the package internal/objects/claimref. */
export const claimOf = ({ persistentVolumeClaim, csi }: PodVolume) =>
  (csi?.driver === "claims.rookery.io" ? csi.volumeAttributes?.claim : persistentVolumeClaim?.claimName);

/** The other projects that hold a claim until they are down, with or without pods. */
export const borrowersOf = ({ metadata }: Claim): string[] =>
  metadata.annotations?.["rookery.io/lent-to"]?.match(/[^,\s]+/g) ?? [];

/** A claim's live folder, as MACHINE:PATH. While that is released it has the current data, and the volume does not. */
export function folderOf({ metadata }: Claim): { where: string; released: boolean } | undefined {
  try {
    const status = metadata.annotations?.["rookery.io/folder"] ?? "{}";
    const { peer, path, state } = JSON.parse(status) as { peer?: string; path: string; state: string };
    return peer ? { where: `${peer}:${path}`, released: state !== "attached" } : undefined;
  } catch {
    return undefined; // the folder's machine writes it again
  }
}

/** The real name of the file, if the claim is that of a single mounted file. */
export const singleFileOf = ({ metadata: { labels, annotations } }: Claim) =>
  (labels?.["compose.rookery.io/claim"] === "file" ? annotations?.["compose.rookery.io/source"]?.split("/").pop() : undefined);
