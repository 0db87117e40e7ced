// Volumes and their copies, as all pages show them.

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
