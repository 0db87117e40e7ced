// Follows objects of the Kubernetes API by list and watch.

import type { Signal } from "@preact/signals";
import { ask, Failure, failureOf, lines, pause, read } from "./client";
import { apiVersionOf, pathOf, type Kind, type Stored } from "./kinds";
import { failed, useLive, type Live } from "./live";

export interface Selector {
  labelSelector?: string;
  fieldSelector?: string;
}

/**
 * The objects of a kind in a namespace, or in all if it is empty; null asks for nothing. They are in no order, lack
 * `managedFields`, and are shared: never change them.
 */
export function useList<T extends Stored>(kind: Kind<T>, namespace: string | null, selector: Selector = {}): Live<T[]> {
  const path = `${pathOf(kind, namespace ?? "")}?${String(new URLSearchParams({ ...selector }))}`;
  return useLive<T[]>(namespace === null ? null : `list ${path}`, (state, stop) => follow(kind, path, state, stop));
}

/** One object. Its value is null if there is none of that name. */
export function useObject<T extends Stored>(kind: Kind<T>, namespace: string, name: string): Live<T | null> {
  const { value, failure } = useList(kind, namespace, { fieldSelector: `metadata.name=${name.replace(/[\\,=]/g, "\\$&")}` });
  return { value: value && (value[0] ?? null), failure };
}

/** Changes are shown at most this often, in milliseconds: a rollout of many pods is not drawn pod by pod. */
const frame = 120;

async function follow<T extends Stored>(kind: Kind<T>, path: string, state: Signal<Live<T[]>>, stop: AbortSignal) {
  const objects = new Map<string, T>();
  const put = (object: T) => {
    delete object.metadata.managedFields;
    objects.set(object.metadata.uid, Object.assign(object, { apiVersion: apiVersionOf(kind), kind: kind.kind }));
  };
  let due: ReturnType<typeof setTimeout> | undefined;
  const publish = () => {
    due = undefined;
    state.value = { value: [...objects.values()] };
  };
  for (let wait = 500; ; wait = Math.min(2 * wait, 5000)) {
    try {
      const list = await read<{ items: T[] | null; metadata: { resourceVersion: string } }>(path, { signal: stop });
      objects.clear();
      list.items?.forEach(put);
      publish();
      wait = 250;
      for await (const { type, object } of changes(path, list.metadata.resourceVersion, stop)) {
        if (type === "DELETED") objects.delete(object.metadata.uid);
        else put(object as T);
        due ??= setTimeout(publish, frame);
      }
    } catch (thrown) {
      clearTimeout(due);
      if (stop.aborted) return;
      const failure = failureOf(thrown);
      if (failure.code !== 410) state.value = failed(state.peek(), failure);
      await pause(failure.code === 403 || failure.code === 404 ? 30_000 : wait, stop); // a role may be given
    }
  }
}

type Change =
  | { type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK"; object: Stored }
  | { type: "ERROR"; object: { code: number; message: string } };

/** Yields changes for ever. It throws if the peer is gone, or with 410 if they can no longer be told. */
async function* changes(path: string, from: string, signal: AbortSignal) {
  for (;;) {
    const answer = await ask(`${path}&watch=true&allowWatchBookmarks=true&resourceVersion=${from}`, { signal });
    for await (const some of lines(answer)) {
      for (const line of some) {
        const change = JSON.parse(line) as Change;
        if (change.type === "ERROR") throw new Failure(change.object.code, change.object.message);
        from = change.object.metadata.resourceVersion;
        if (change.type !== "BOOKMARK") yield change;
      }
    }
    await pause(250, signal);
  }
}
