// Volumes and their copies, as all pages show them.

import type { Volume } from "../api/site";

/**
 * Marks what is on the machines that are `away`. The copy of an idle volume lacks nothing, and so has no age, even on a
 * dead machine; but it protects against nothing there.
 */
export const withAway = (volume: Volume, away: readonly string[]): Volume => ({
  ...volume,
  away: away.includes(volume.peer),
  copies: volume.copies?.map((copy) =>
    (away.includes(copy.peer) ? { peer: copy.peer, away: true, unknown: "it does not answer" } : copy)),
});
