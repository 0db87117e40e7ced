import { signal } from "@preact/signals";

/** The bearer token of whoever has signed in; null: nobody has. session.ts stores it. */
export const token = signal<string | null>(null);
