// What each cure does. Those that a page has too are that page's, with its dialog.

import { post, read, remove, url } from "../../api/client";
import { pathOf, type Stored } from "../../api/kinds";
import type { Reference } from "../../api/site";
import { go } from "../../frame/place";
import { confirmThen } from "../../ui/confirm";
import { toast } from "../../ui/toast";
import { give } from "../project/orders";
import { routeOf, type Service } from "../project/services";
import { deletable, type CureAction } from "./cures";
import { undo } from "./undo";

const sources = () => import("../sources/actions");

export const remedies: Record<CureAction, (target: Reference) => unknown> = {
  "undo": (workload) => undo(workload),
  "undo-with-data": (workload) => undo(workload, { withData: true }),
  "retry": retry,
  "run": async ({ namespace = "", name }) => (await import("../app/run")).runNow(namespace, name),
  "start": start,
  "delete": discard,
  "grow": async ({ namespace = "", name }) => { (await import("../volumes/actions")).growClaim(namespace, name); },
  "promote": async ({ namespace = "", name }) => { (await import("../volumes/actions")).promoteClaim(namespace, name); },
  "uncordon": async ({ name }) => (await import("../machines/actions")).uncordon(name),
  "rebalance": () => { go("#/machines/rebalance"); },
  "sync": async ({ namespace = "", name }) => (await sources()).syncSource(namespace, name),
  "sync-retry": async ({ namespace = "", name }) => (await sources()).syncSource(namespace, name, { retry: true }),
  "resume": async ({ namespace = "", name }) => { (await sources()).resumeSource(namespace, name); },
};

async function start({ namespace = "", kind, name }: Reference) {
  const names = (await read<Service[]>(routeOf(namespace))).filter((s) => s.kind === kind && s.workload === name).map((s) => s.name);
  if (names.length === 0) throw new Error(`The service ${name} has been removed.`);
  await give("start", { namespace, name: names.join(" + "), services: names });
}

async function retry({ namespace = "", name }: Reference) {
  const route = url`/rookery/v1/namespaces/${namespace}/deployments/${name}`;
  const { attempt } = await read<{ attempt?: { revision: number; reason?: string } }>(`${route}/update`);
  if (!attempt?.reason) throw new Error(`${name} has no version that was taken back any more.`);
  confirmThen({
    title: `Try the update of ${name} again?`,
    body: (
      <>
        <p>Revision {attempt.revision} was taken back: {attempt.reason}.</p>
        <p class="soft">It begins anew, and is taken back again if it fails.</p>
      </>
    ),
    action: "Try again",
    run: async () => {
      await post(`${route}/retry`, { revision: attempt.revision });
      toast(`Revision ${attempt.revision} of ${name} is tried again.`);
    },
  });
}

const losses: Record<string, string> = {
  Pod: "Its logs go with it. If it belongs to a workload, that starts a new pod.",
  Job: "Its pods and their logs go with it, and it does not run again.",
  Checkpoint: "It has no snapshots, so no data is lost. The warning ends.",
};

async function discard({ kind, namespace, name }: Reference) {
  const of = deletable[kind];
  if (!of) throw new Error(`This page does not delete a ${kind}: do it on its own page.`);
  const path = pathOf(of, namespace, name);
  const { metadata: { uid } } = await read<Stored>(path);
  confirmThen({
    title: `Delete ${kind} ${name}?`, body: losses[kind], action: "Delete", danger: true,
    run: async () => {
      await remove(path, { preconditions: { uid }, propagationPolicy: "Background" }); // not a later one of that name
      toast(`${kind} ${name} is deleted.`);
    },
  });
}
