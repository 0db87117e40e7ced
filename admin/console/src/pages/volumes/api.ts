// What the pages of volumes ask for. The types follow those of the packages volume/inventory and peer/routes/storage.

import { kind, type Stored } from "../../api/kinds";
import type { Live } from "../../api/live";
import { useScoped } from "../../api/scoped";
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
  const { value, failure } = useScoped<KeptData>(namespace, {
    route: "kept", seconds: 10, join: (all) => ({ ...all[0], items: all.flatMap((one) => one.items ?? []) }),
  });
  const items = value?.items?.filter((k) => !namespace || k.claim.startsWith(`${namespace}/`)) ?? [];
  return { value: value && { ...value, items }, failure };
}
