// Deletes an application, with what the user chooses of the objects around it.

import { useState } from "preact/hooks";
import { useApplications } from "../../api/applications";
import { failureOf, remove } from "../../api/client";
import * as kinds from "../../api/kinds";
import { settled } from "../../api/live";
import { useRights } from "../../api/rights";
import { ManagedNote } from "../../editor/managed";
import { go } from "../../frame/place";
import { aliasOf } from "../../model/volumes";
import { TypedName } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { CheckField } from "../../ui/form";
import { Await, Note } from "../../ui/notes";
import { toast } from "../../ui/toast";
import { find, type Subject } from "./family";
import { useAllowed, useWays } from "./related";
import { companionsOf, deletingDeletes, type Companion } from "./removal";
import { tabOf } from "./tabs";

const known: kinds.Kind[] = [
  ...Object.values(kinds.workloads), kinds.services, kinds.ingresses, kinds.httpRoutes, kinds.autoscalers, kinds.claims,
];
const kindOf = (object: kinds.Stored) => known.find(({ kind }) => kind === object.kind) ?? kinds.pods;
const isClaim = ({ kind }: kinds.Stored) => kind === kinds.claims.kind;
const titleOf = (object: kinds.Stored) => (isClaim(object) ? `Volume ${aliasOf(object)}` : `${object.kind ?? ""} ${object.metadata.name}`);

/** Deletes this very object, and not a later one of its name. It is no failure if that is gone already. */
export async function discard(object: kinds.Stored, dryRun = false): Promise<void> {
  const { namespace, name, uid } = object.metadata;
  const options = { preconditions: { uid }, propagationPolicy: "Background", dryRun: dryRun ? ["All"] : undefined };
  await remove(kinds.pathOf(kindOf(object), namespace, name), options).catch((thrown: unknown) => {
    const { code, message } = failureOf(thrown);
    if (code !== 404) throw new Error(`${titleOf(object)} is not deleted: ${message}`);
  });
}

/** A refusal shows in the dry runs, before anything goes. The workload is first: an interruption only leaves things. */
async function discardAll(workload: kinds.Stored, others: kinds.Stored[]) {
  await Promise.all([workload, ...others].map((object) => discard(object, true)));
  await discard(workload);
  const ends = await Promise.allSettled(others.map((object) => discard(object)));
  const left = ends.flatMap((end) => (end.status === "rejected" ? failureOf(end.reason).message : []));
  if (left.length > 0) throw new Error([`${titleOf(workload)} is deleted.`, ...left].join("\n"));
}

/** Follows the application, and keeps it as it last was once it is gone. */
function useCompanions(opened: Subject) {
  const { namespace } = opened, all = useApplications(namespace);
  const found = find(all.value ?? [], opened.kind, opened.name);
  const app = found?.object.metadata.uid === opened.object.metadata.uid ? found : opened;
  const claims = useAllowed(kinds.claims, namespace), autoscalers = useAllowed(kinds.autoscalers, namespace);
  const ways = useWays(app);
  const value = all.value && claims.value && settled(autoscalers)
    ? companionsOf(app, { applications: all.value, ways, claims: claims.value, autoscalers: autoscalers.value ?? [] })
    : undefined;
  return { app, live: { value, failure: all.failure ?? claims.failure } };
}

export function DeleteDialog({ app: opened, close }: { app: Subject; close: () => void }) {
  const { app, live } = useCompanions(opened), { may } = useRights(opened.namespace);
  const [choices, setChoices] = useState<Record<string, boolean>>({});
  const [typed, setTyped] = useState("");
  const offered = ({ object, fate }: Companion) => fate === "chosen" && may("delete", kindOf(object), object.metadata);
  const goes = (c: Companion) =>
    c.fate === "goes" || (offered(c) && (choices[c.object.metadata.uid] ?? !isClaim(c.object)));
  const going = (live.value ?? []).filter(goes);
  const { object } = app;
  const losesData = going.some((c) => isClaim(c.object)) || deletingDeletes(object); // also claims that are not listed
  const run = async () => {
    await discardAll(object, going.filter(offered).map((c) => c.object));
    toast(`Deleted ${app.name}`);
    if (location.hash.startsWith(tabOf(app))) go(app.owner ? tabOf(app.owner) : "#/apps");
  };
  const disabled = !live.value || (losesData && typed.trim() !== app.name);
  const parts = app.kind === "Pod" ? "" : `its ${app.kind === "CronJob" ? "runs" : "pods"} and `;
  const choice = (c: Companion) => (
    <CheckField key={c.object.metadata.uid} label={titleOf(c.object)} hint={c.why} value={goes(c)} disabled={!offered(c)}
      onValue={(value) => { setChoices({ ...choices, [c.object.metadata.uid]: value }); }} />
  );
  return (
    <Dialog title={`Delete ${app.name}?`} onClose={close} action={{ label: "Delete", danger: true, disabled, run }}>
      <p>This deletes the {app.kind}, with {parts}its logs. It cannot be undone.</p>
      <ManagedNote deleting object={app.object} />
      <Await live={live}>
        {(all) => all.length > 0 && (
          <fieldset class="app-group stack tight"><legend>Also delete</legend>{all.map(choice)}</fieldset>
        )}
      </Await>
      {losesData && (
        <>
          <Note tone="bad" title="The data of these volumes is deleted">
            An administrator can restore it for a day, unless the claim says otherwise or belongs to a pod.
          </Note>
          <TypedName name={app.name} value={typed} onValue={setTyped} />
        </>
      )}
    </Dialog>
  );
}
