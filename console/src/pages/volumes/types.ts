// The JSON of the packages volume/inventory and peer/storage. Durations are in nanoseconds.

import type { Stored } from "../../api/kinds";
import type { Copy, Volume as Listed } from "../../api/site";

export interface Volume extends Listed {
  /** The most that a failover may lose. */
  maxLag?: number;
  /** Its pods hold no lease, so no copy takes over by itself. */
  unfenced?: boolean;
  /** Its files are still to come from a backup. */
  restoring?: boolean;
  transfers?: { peer: string; sent: number; total?: number }[];
}

export interface Snapshot extends Stored {
  spec: { source: { persistentVolumeClaimName?: string } };
  status?: { readyToUse?: boolean; creationTime?: string; restoreSize?: string; error?: { message?: string } };
}

export interface Kept {
  /** The same for volumes that were kept together. */
  id: string;
  /** NAMESPACE/NAME; empty if that is not known. */
  claim: string;
  name: string;
  kind: "local" | "replicated" | "snapshot";
  reason: string;
  peers: string[];
  bytes: number;
  since: string;
  at?: string;
  /** Negative: until it is discarded. */
  left: number;
}

export interface Promotion {
  peer: string;
  away: boolean;
  removed: boolean;
  waits?: string;
  unfenced: boolean;
  volumes: { claim: string; copies: Copy[] | null }[];
  chosen: Copy[];
}

export interface Task {
  id: string;
  title: string;
  user: string;
  claims?: string[];
  started: string;
  ended?: string;
  error?: string;
  lines: string[];
  notes?: string[];
  reading?: { label: string; bytes: number; total?: number };
}

export interface Backup {
  name: string;
  bytes: number;
  made: string;
  scheduled: boolean;
  encrypted: boolean;
  foreign: boolean;
}

export interface Backups {
  peer: string;
  to?: string;
  every: number;
  keep: number;
  volumes: boolean;
  restic: boolean;
  encrypted: boolean;
  writeOnly: boolean;
  items: Backup[];
  error?: string;
}

export interface Step {
  action: "create" | "resume" | "update" | "keep" | "skip";
  kind: string;
  name: string;
  note?: string;
}

export interface BackupPlan {
  steps?: Step[];
  /** Claims that exist, and so do not get the backup's files. */
  occupied?: string[];
  intact?: string[];
  unserved?: string[];
  warnings?: string[];
  refusal?: string;
  newerKept: { items: Kept[] | null; unasked?: Record<string, string> };
}
