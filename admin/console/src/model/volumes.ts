// Volumes and their copies, as all pages show them.

import type { Volume as PodVolume } from "kubernetes-types/core/v1";
import type { Claim, Stored } from "../api/kinds";
import type { Volume } from "../api/site";
import { printable } from "./format";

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

/** The claim of a pod's volume: NAME, or NAMESPACE/NAME if it is borrowed. See the package api/claimref. */
export const claimOf = ({ persistentVolumeClaim, csi }: PodVolume) =>
  (csi?.driver === "claims.rookery.io" ? csi.volumeAttributes?.claim : persistentVolumeClaim?.claimName);

/**
 * What a claim is called on a page: if its name has a hash, what the Compose file calls it, such as ./data. See the package
 * api/alias. It is an editor's text, and no name for a request.
 */
export function aliasOf({ metadata: { name, labels, annotations } }: Stored): string {
  const kind = labels?.["compose.rookery.io/claim"], source = annotations?.["compose.rookery.io/source"];
  if (!kind || !source || source.length > 200 || !/(^|-)[0-9a-f]{10}$/.test(name)) return name;
  const bare = ["directory", "file", "copy"].includes(kind) && !/^(\/|\.\.?(\/|$))/.test(source);
  return printable(bare ? `./${source}` : source);
}

/** An alias that a peer has sent, without its project. */
export const inProject = (alias: string | undefined) => alias && printable(alias.slice(alias.indexOf("/") + 1));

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
