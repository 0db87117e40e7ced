// Asks the peer for the verbs of Compose. They go on there when this page is left, and here too, for whoever comes back.

import { effect, signal } from "@preact/signals";
import { failureOf, read, url } from "../../api/client";
import type { Stored } from "../../api/kinds";
import { holder } from "../../api/token";
import { toast } from "../../ui/toast";
import { toSend, type Files } from "./files";

export interface Finding {
  severity: "note" | "warning" | "refusal";
  path?: string;
  message: string;
}

export interface Change {
  before?: Stored;
  after?: Stored;
}

export interface Outcome {
  findings?: Finding[];
  changes?: Change[];
  /** The services that a preview would start although they do not run, and those whose containers it would replace. */
  starts?: string[];
  recreates?: string[];
  pulls?: string;
  notStarted?: string;
}

/** Files that were edited, and the version of the stored ones that they began as. */
export interface Draft {
  files: Files;
  base: string;
  /** The files of that version. */
  from?: Files;
}

export const verbs = {
  up: { doing: "Applying", done: "is up", failed: "Applying has failed" },
  update: { doing: "Pulling and updating", done: "is up to date", failed: "It was not updated" },
  start: { doing: "Starting", done: "is started", failed: "It has not started" },
  stop: { doing: "Stopping", done: "is stopped", failed: "It was not stopped" },
  restart: { doing: "Restarting", done: "is restarted", failed: "It has not restarted" },
  down: { doing: "Taking it down", done: "is down", failed: "It was not taken down" },
  delete: { doing: "Deleting", done: "is deleted", failed: "It was not deleted" },
};

export type Verb = keyof typeof verbs;

/** A verb that is under way while it has neither an outcome nor a failure. */
export interface Work {
  verb: Verb;
  /** The services that it is for. Absent: the whole project. */
  services?: string[];
  outcome?: Outcome;
  failure?: string;
  /** Kept until it is applied. */
  draft?: Draft;
}

/** The last one of this tab, by namespace. */
export const works = signal(new Map<string, Work>());

effect(() => {
  void holder.value; // a draft is not for the next user
  works.value = new Map();
});

export function note(namespace: string, work?: Work): void {
  const next = new Map(works.value);
  if (work) next.set(namespace, work);
  else next.delete(namespace);
  works.value = next;
}

export const isRunning = (work?: Work) => !!work && !work.outcome && work.failure === undefined;

// A draft that has failed to be applied is nowhere else.
addEventListener("beforeunload", (event) => {
  if ([...works.value.values()].some((work) => work.draft && !isRunning(work))) event.preventDefault();
});

export const isRefused = (outcome?: Outcome) => outcome?.findings?.some((f) => f.severity === "refusal") ?? false;

const ask = (namespace: string, verb: string, body: object, signal?: AbortSignal) =>
  read<Outcome>(url`/rookery/v1/namespaces/${namespace}/compose/${verb}`, { method: "POST", body, signal });

const bodyOf = (draft: Draft) => ({ ...toSend(draft.files), base: draft.base });

export const preview = (namespace: string, draft: Draft, signal?: AbortSignal) => ask(namespace, "preview", bodyOf(draft), signal);

/** The services that do not run, and that a start or a restart would start. */
export const wouldStart = async (namespace: string, verb: Verb, services?: string[]) =>
  (await ask(namespace, verb, { services, dryRun: true })).starts ?? [];

/**
 * Begins a verb and returns. The project's page shows its progress, and a toast how it has ended. `name` is that of the
 * services, or without any that of the project.
 */
export function begin(namespace: string, name: string, verb: Verb, { draft, services }: Pick<Work, "draft" | "services"> = {}): void {
  const work = { verb, services, draft: draft ?? works.value.get(namespace)?.draft }; // a failed draft outlasts other verbs
  const subject = `The ${services ? "service" : "project"} ${name}`;
  const end = (ended: Work) => {
    if (works.value.get(namespace) !== work) return;
    note(namespace, ended);
    const good = ended.failure === undefined && !isRefused(ended.outcome) && !ended.outcome?.notStarted;
    if (good) toast(`${subject} ${verbs[verb].done}.`);
    else if (!location.hash.startsWith(url`#/project/${namespace}/`)) toast(`${subject} needs a look: see its page.`, "bad");
  };
  note(namespace, work);
  ask(namespace, verb, draft ? bodyOf(draft) : { services }).then(
    (outcome) => { end({ ...work, outcome, draft: verb !== "up" || isRefused(outcome) ? work.draft : undefined }); },
    (thrown: unknown) => { end({ ...work, failure: failureOf(thrown).message }); },
  );
}
