// The peer's clock. Times in objects are by the cluster's, and a browser's may be wrong by hours.

/** How far the peer's clock is ahead of the browser's, in milliseconds. */
let ahead = 0;

/** The time by the peer's clock, in milliseconds: for whatever is compared with a time from the cluster. */
export const peerTime = () => Date.now() + ahead;

/** The peer's time for one of the browser's. */
export const toPeerTime = (ms: number) => ms + ahead;

/**
 * Learns from the Date header of an answer to a request that was `sent` and `received` at these times of the browser.
 * It corrects no more than the header proves: that has whole seconds, and was written at any time between the two.
 */
export function setClock(date: string | null, sent: number, received: number): void {
  const said = Date.parse(date ?? "");
  if (!Number.isNaN(said)) ahead = Math.min(Math.max(ahead, said - received), said + 1000 - sent);
}
