// The JSON of the packages volume/inventory, peer/routes/storage, control/checkpoint/restorepoint and volume/operation.
// Durations are in nanoseconds.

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
  status?: { readyToUse?: boolean; creationTime?: string; error?: { message?: string } };
}

export interface Kept {
  /** The same for volumes that were kept together. */
  id: string;
  /** NAMESPACE/NAME; empty if that is not known. */
  claim: string;
  /** PROJECT/SOURCE, if the claim has one. */
  alias?: string;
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

export interface Point {
  /** KIND/NAME */
  name: string;
  kind: "snapshot" | "checkpoint" | "kept" | "backup";
  namespace: string;
  at: string;
  reason: string;
  places: string[] | null;
  claims: string[];
  /** By claim, also for a deleted one. */
  aliases?: Record<string, string>;
}

export interface Points {
  items: Point[] | null;
  warnings?: string[];
}

export interface RestorePlan {
  id: string;
  steps: { claim: string; at: string; to: string; replaces: boolean }[];
  notes: string[] | null;
}

export interface Promotion {
  peer: string;
  away: boolean;
  removed: boolean;
  waits?: string;
  unfenced: boolean;
  /** Its peer goes on without a synchronous copy that it cannot reach, and may not have recorded that. */
  lenient?: boolean;
  /** The copies that are in sync, but whose peers have not answered. */
  silent?: Copy[];
  /** The live folders on its peer, whose daemon was stopped and has not paused them. */
  unpaused?: string[];
  volumes: { claim: string; copies: Copy[] | null }[];
  chosen: Copy[];
}

export interface Task {
  id: string;
  kind: string;
  title: string;
  /** Empty if an object of the API has asked for it. */
  user: string;
  claims?: string[];
  started: string;
  ended?: string;
  error?: string;
  cancelled?: boolean;
  /** Why it cannot be stopped. */
  irrevocable?: string;
  waiting?: string;
  lines: string[] | null;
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
  incomplete?: boolean;
  /** It was not read back as it was written. */
  damaged?: boolean;
}

/** As admin/adminapi.BackupSchedule. */
export interface Schedule {
  to?: string;
  site: boolean;
  off?: boolean;
  every: number;
  keep: number;
  volumes: boolean;
  restic?: string;
  key?: string;
  last?: string;
  pending?: boolean;
  flaw?: string;
  warnings?: string[];
}

export interface Backups {
  peer: string;
  to?: string;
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
