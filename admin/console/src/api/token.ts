import { signal } from "@preact/signals";

/** The bearer token of whoever has signed in; null: nobody has. session.ts stores it. */
export const token = signal<string | null>(null);

/** Whose token it is. It stays the same when a user signs in anew, so that open pages and their edits stay. */
export const holder = signal<string | null>(null);

/** Runs a change of the token when those before it are over, of whichever tab. Pages without TLS have no locks. */
export const inTurn = async (change: () => Promise<void> | void): Promise<void> =>
  isSecureContext ? navigator.locks.request("rookery-token", change) : change();
