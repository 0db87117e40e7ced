// A Source, as package delivery has it. Its state and the words for it come from the cluster.

import * as kinds from "../../api/kinds";
import { condition, type State, type Tone } from "../../model/pods";

export interface Revision {
  id: string;
  name: string;
  digest: string;
  message?: string;
  signer?: string;
  warnings?: string[];
  applied?: string;
  checkpoints?: { namespace: string; name: string }[];
}

export interface Item {
  group?: string;
  kind: string;
  namespace?: string;
  name: string;
}

export interface Source extends kinds.Stored {
  spec: {
    git?: { url: string; branch?: string; tag?: string; commit?: string };
    oci?: { reference: string };
    directory?: { peer: string; path: string };
    path?: string;
    interval?: string;
    secretName?: string;
    keys?: string[];
    serviceAccountName: string;
    variables?: Record<string, string>;
    variablesFrom?: { configMap?: string; secret?: string }[];
    window?: string;
    hold?: string;
    timeout?: string;
    prune?: "Safe" | "All" | "Never";
    undo?: "Auto" | "Data" | "Version" | "Never";
  };
  status?: {
    conditions?: { type: string; reason: string; message: string; lastTransitionTime: string }[];
    current?: Revision;
    previous?: Revision;
    next?: Revision & { since: string; pulled?: boolean; urgent?: boolean };
    update?: Revision & { phase: string; since: string; waiting?: string; crashed?: Item };
    rejected?: Revision & { at: string; reason: string; byHand?: boolean; data?: string; crashed?: Item };
    failures?: { step: string; revision?: string; message: string; since: string; final?: boolean; ports?: string }[];
    inventory?: Item[];
    retained?: Item[];
    answer?: { id: string; refused?: string };
  };
}

export const sources = kinds.sources as kinds.Kind<Source>;

export const requestAnnotation = "delivery.rookery.io/request";

const states: Record<string, [string, Tone] | undefined> = {
  UpToDate: ["Up to date", "good"], Empty: ["No revision yet", "idle"], Pulling: ["Getting images", "busy"],
  Waiting: ["Waits for its window", "busy"], Held: ["On hold", "warn"], Updating: ["Updating", "busy"],
  Undoing: ["Undoing", "warn"], Undone: ["Undone", "warn"], Failed: ["Failed", "bad"], Failing: ["Failing", "bad"],
};

/** The reason of its condition Ready. */
export const reasonOf = (source: Source) => condition(source, "Ready")?.reason;

export function sourceState(source: Source): State {
  const ready = condition(source, "Ready");
  if (!ready) return { text: "New", tone: "busy", detail: "the leader has not looked at it yet" };
  const [text, tone] = states[ready.reason] ?? [ready.reason, "idle"];
  return { text, tone, detail: ready.message };
}

export function originOf({ spec: { git, oci, directory } }: Source): string {
  if (git) return [git.url, git.branch ?? git.tag ?? git.commit].filter(Boolean).join("#");
  if (oci) return `oci://${oci.reference}`;
  return directory ? `${directory.peer}:${directory.path}` : "bundles";
}

export interface Entry {
  revision: Revision;
  state: State;
  /** What the time is of: "applied". */
  verb: string;
  time?: string;
}

/** The revisions that the cluster knows, the newest first. */
export function historyOf({ status: { next, update, rejected, current, previous } = {} }: Source): Entry[] {
  const entries: (Entry | false | undefined)[] = [
    next && { revision: next, state: { text: "Next", tone: "busy" }, verb: "fetched", time: next.since },
    update && {
      revision: update, verb: "since", time: update.since,
      state: { text: update.phase, tone: update.phase === "Failed" ? "bad" : "busy", detail: update.waiting },
    },
    rejected && rejected.digest !== update?.digest && {
      revision: rejected, verb: "undone", time: rejected.at,
      state: {
        text: "Undone", tone: rejected.byHand ? "warn" : "bad",
        detail: [rejected.reason, rejected.data].filter(Boolean).join("\n"),
      },
    },
    current && {
      revision: current, state: { text: update ? "Last good" : "Current", tone: "good" },
      verb: "applied", time: current.applied,
    },
    previous && { revision: previous, state: { text: "Previous", tone: "idle" }, verb: "applied", time: previous.applied },
  ];
  return entries.filter((entry) => !!entry);
}
