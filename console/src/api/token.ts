import { signal } from "@preact/signals";

/** The bearer token of whoever has signed in; null: nobody has. session.ts stores it. */
export const token = signal<string | null>(null);

/** Whose token it is. It stays the same when a user signs in anew, so that open pages and their edits stay. */
export const holder = signal<string | null>(null);
