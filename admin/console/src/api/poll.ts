// Follows what cannot be watched, such as the routes of /rookery/v1, by asking again.

import { failureOf, read, type Options } from "./client";
import { failed, useLive, type Follower, type Live } from "./live";

const wakeUp = new EventTarget();

/** Has all polls ask now. Buttons and dialogs call it after each action. */
export function refresh(): void {
  wakeUp.dispatchEvent(new Event("refresh"));
}

/** Has the poll of one path ask now. */
export function refreshPath(path: string): void {
  wakeUp.dispatchEvent(new Event(path));
}

/** The JSON at a path, read every so many seconds while the tab is visible. A null path asks for nothing. */
export function usePoll<T>(path: string | null, seconds = 5, options: Pick<Options, "method" | "body" | "accept"> = {}) {
  const key = path === null ? null : `poll ${path} ${JSON.stringify(options)}`;
  return useLive(key, repeat(seconds, (signal) => read<T>(path ?? "", { ...options, signal }), path));
}

/** The same for a value that takes several requests. `get` must depend on the key alone. */
export function useRepeated<T>(key: string | null, seconds: number, get: (signal: AbortSignal) => Promise<T>) {
  return useLive(key, repeat(seconds, get));
}

/** A value that changes, but is too costly to poll. It is read each time that it comes on screen, and at a refresh. */
export function useFresh<T>(key: string, get: (signal: AbortSignal) => Promise<T>) {
  return useLive(key, repeat(3600, get), 0);
}

function repeat<T>(seconds: number, get: (signal: AbortSignal) => Promise<T>, path?: string | null): Follower<T> {
  return async (state, signal) => {
    while (!signal.aborted) {
      const asked = next(signal, path); // from now on, so that a refresh during the request counts
      state.value = await get(signal).then(
        (value): Live<T> => ({ value }),
        (thrown: unknown) => failed(state.peek(), failureOf(thrown)),
      );
      const code = state.peek().failure?.code ?? 200;
      await asked.after(code === 0 || code >= 500 ? Math.min(seconds, 3) : seconds);
    }
  };
}

/** The wait for the next request: it ends with a refresh, when the tab is shown again, or after so many seconds. */
function next(stop: AbortSignal, path?: string | null) {
  const over = new AbortController();
  const end = () => { over.abort(); };
  const endIfShown = () => { if (!document.hidden) end(); };
  const ended = new Promise((resolve) => { over.signal.addEventListener("abort", resolve); });
  stop.addEventListener("abort", end, { signal: over.signal });
  wakeUp.addEventListener("refresh", end, { signal: over.signal });
  if (path) wakeUp.addEventListener(path, end, { signal: over.signal });
  document.addEventListener("visibilitychange", endIfShown, { signal: over.signal });
  return {
    async after(seconds: number) {
      const timer = setTimeout(endIfShown, seconds * 1000);
      await ended;
      clearTimeout(timer);
    },
  };
}
