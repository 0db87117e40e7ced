// Where the user is: the hash route, and the namespace that lists show.

import { signal } from "@preact/signals";
import { useEffect } from "preact/hooks";

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part; // typed by hand, with a lone %
  }
}

function read() {
  const [path = "", query = ""] = location.hash.replace(/^#\/?/, "").split("?");
  return { parts: path.split("/").map(decoded), query: new URLSearchParams(query) };
}

/** The address, #/PART/PART?QUERY. */
export const place = signal(read());

let unsaved = 0;

addEventListener("hashchange", ({ oldURL }) => {
  if (location.hash.startsWith("#link=")) return; // signin/arrival.ts takes it out again, and may be called only after this
  if (unsaved > 0 && !confirm("Leave this page? What you have changed here is not applied.")) history.replaceState(null, "", oldURL);
  else place.value = read();
});

addEventListener("beforeunload", (event) => { if (unsaved > 0) event.preventDefault(); });

/** Has the user asked before they leave, until the returned function is called. */
export function hold(): () => void {
  unsaved++;
  return () => { unsaved--; };
}

/** The same for as long as a form has something that is not saved. */
export function useHold(dirty: boolean): void {
  useEffect(() => (dirty ? hold() : undefined), [dirty]);
}

/** Goes to a hash route, without asking: for after an action. */
export function go(route: string): void {
  history.pushState(null, "", route);
  place.value = read();
}

const key = "rookery-namespace";

/** The namespace that lists show; empty: all. Each tab has its own, and a new tab begins with the last one chosen. */
export const namespace = signal(sessionStorage.getItem(key) ?? localStorage.getItem(key) ?? "");

export function choose(name: string): void {
  namespace.value = name;
  sessionStorage.setItem(key, name);
  localStorage.setItem(key, name);
}
