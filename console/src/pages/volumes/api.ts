// What the pages of volumes ask for. The types follow those of the packages volume/inventory and peer/storage.

import { useEffect, useState } from "preact/hooks";
import { failureOf, read, url } from "../../api/client";
import { kind, type Stored } from "../../api/kinds";
import type { Live } from "../../api/live";
import { usePoll } from "../../api/poll";
import { user } from "../../api/session";
import type { Snapshot, Kept } from "./types";

export const snapshots = kind<Snapshot>("snapshot.storage.k8s.io/v1", "VolumeSnapshot", "volumesnapshots");

export const persistentVolumes = kind<Stored & { spec?: { persistentVolumeReclaimPolicy?: string } }>(
  "v1", "PersistentVolume", "persistentvolumes", false);

export interface KeptData {
  items: Kept[] | null;
  /** The peers that may have more, with why they do not say. */
  unasked?: Record<string, string>;
}

/** The kept data of a namespace, or of all. Peers count its bytes for each answer, so it is asked for seldom. */
export function useKept(namespace: string): Live<KeptData> {
  const own = namespace ? url`/rookery/v1/namespaces/${namespace}/kept` : null;
  const { value, failure } = usePoll<KeptData>(user.value?.admin ? "/rookery/v1/kept" : own, 10);
  const items = value?.items?.filter((k) => !namespace || k.claim.startsWith(`${namespace}/`)) ?? [];
  return { value: value && { ...value, items }, failure };
}

/** So many milliseconds pass before a dry run, in which the user may go on typing. */
const typing = 250;

/**
 * The answer to a dry run of a request; a null body asks for none. It is never that of an earlier body, and is not
 * shared or kept: what the user agrees to must be new.
 */
export function usePlan<T>(path: string, request: object | null): Live<T> {
  const body = request && JSON.stringify({ ...request, dryRun: true });
  const [answer, setAnswer] = useState<Live<T> & { to?: string }>({});
  useEffect(() => {
    if (body === null) return;
    const stop = new AbortController();
    const settle = (live: Live<T>) => { if (!stop.signal.aborted) setAnswer({ ...live, to: path + body }); };
    const timer = setTimeout(() => {
      read<T>(path, { method: "POST", body, signal: stop.signal }).then(
        (value) => { settle({ value }); },
        (thrown: unknown) => { settle({ failure: failureOf(thrown) }); },
      );
    }, typing);
    return () => { clearTimeout(timer); stop.abort(); };
  }, [path, body]);
  return body !== null && answer.to === path + body ? answer : {};
}
