// Takes the sign-in to another peer's console. That is another origin, with a localStorage of its own. The token goes
// from tab to tab by a message, so that it is in no address and no history, and this peer need not answer.

import { token } from "../api/token";
import { namespace } from "./place";

/** In the query of a page that is to ask its opener for the token. Its value is the chosen namespace. */
export const handoverParameter = "handover";

const request = "rookery: who has signed in?";

/** Where the user is now, at the console with that address. Open it with `rel="opener"`, after `offerTo`. */
export function samePlaceAt(console: string): string {
  return `${console}?${String(new URLSearchParams({ [handoverParameter]: namespace.value }))}${location.hash}`;
}

const offered = new Set<string>();

/** Lets the console with that address have the token. Call it when the user has chosen to go there. */
export function offerTo(console: string): void {
  offered.add(new URL(console).origin);
  addEventListener("message", answer);
}

function answer({ data, origin, source }: MessageEvent) {
  if (data === request && offered.has(origin)) source?.postMessage({ token: token.peek() }, { targetOrigin: origin });
}

/** The token of the tab that has opened this one; null if there is none, or it does not answer within seconds. */
export async function openersToken(): Promise<string | null> {
  const opener = window.opener as Window | null;
  if (!opener) return null;
  const over = new AbortController();
  const handed = await new Promise<unknown>((resolve) => {
    addEventListener("message", ({ data, source }: MessageEvent<{ token?: unknown } | null>) => {
      if (source === opener) resolve(data?.token);
    }, { signal: over.signal });
    setTimeout(resolve, 5000);
    opener.postMessage(request, "*");
  });
  over.abort();
  window.opener = null;
  return typeof handed === "string" ? handed : null;
}
