// Values that follow the cluster while a component shows them. Components that want the same value share its requests.

import { effect, signal, type Signal } from "@preact/signals";
import { useLayoutEffect } from "preact/hooks";
import type { Failure } from "./client";
import { holder } from "./token";

/** `value` is undefined until it was first read, and stays as it last was while there is a `failure`. */
export interface Live<T> {
  value?: T;
  failure?: Failure;
}

/** Keeps `state` current until `stop` aborts. */
export type Follower<T> = (state: Signal<Live<T>>, stop: AbortSignal) => Promise<void>;

interface Entry {
  state: Signal<Live<unknown>>;
  users: number;
  running?: AbortController;
  idle?: ReturnType<typeof setTimeout>;
}

const entries = new Map<string, Entry>();

// Nothing that one user has read is shown to the next.
effect(() => {
  void holder.value;
  for (const entry of entries.values()) entry.running?.abort();
  entries.clear();
});

function entryOf(key: string): Entry {
  const entry = entries.get(key) ?? { state: signal({}), users: 0 };
  entries.set(key, entry);
  return entry;
}

const nothing = {};

/**
 * The value with that key. `follow` must depend on the key alone. A null key asks for nothing. The value is followed
 * for `linger` milliseconds after its last user has gone, so that going back to a page shows it at once.
 */
export function useLive<T>(key: string | null, follow: Follower<T>, linger = 20_000): Live<T> {
  const entry = key === null ? null : entryOf(key);
  // At once, or the entry could be given up as idle between this render and its effect.
  useLayoutEffect(() => {
    if (!entry || key === null) return;
    clearTimeout(entry.idle);
    entry.users++;
    if (!entry.running) {
      entry.running = new AbortController();
      void follow(entry.state as Signal<Live<T>>, entry.running.signal);
    }
    return () => {
      if (--entry.users > 0) return;
      entry.idle = setTimeout(() => {
        entry.running?.abort();
        if (entries.get(key) === entry) entries.delete(key);
      }, linger);
    };
    // eslint-disable-next-line react-hooks/exhaustive-deps -- the entry stands for the arguments
  }, [entry]);
  return entry?.state.value ?? nothing;
}

/** What is known after a failure: the last value, unless the user may no longer see it. */
export const failed = <T>({ value }: Live<T>, failure: Failure): Live<T> =>
  ({ value: failure.code === 403 ? undefined : value, failure });

/** Whether a value has been read, or has failed to be. */
export const settled = (live: Live<unknown>) => live.value !== undefined || live.failure !== undefined;
