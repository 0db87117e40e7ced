// Taking, scheduling, restoring and deleting snapshots.

import { useState } from "preact/hooks";
import { ask, failureOf, merge, post, read, remove, url } from "../../api/client";
import { peerTime } from "../../api/clock";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { useList } from "../../api/watch";
import { warningsIn } from "../../editor/requests";
import { go } from "../../frame/place";
import type { Application } from "../../model/applications";
import { count, moment } from "../../model/format";
import { confirmThen, TypedName } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { CheckField, TextField } from "../../ui/form";
import { Note } from "../../ui/notes";
import { toast } from "../../ui/toast";
import { snapshots } from "./api";
import { useHoldings } from "./holdings";
import { claimFrom, freeName, nameFault, scheduledLabel, scheduleKey, switchable, takenAt } from "./model";
import type { ClaimDialog, Closing } from "./dialogs";
import type { Snapshot } from "./types";

/** 20261220-102736, in the browser's zone. */
const stamp = (now = new Date(peerTime())) => new Date(now.getTime() - now.getTimezoneOffset() * 60_000)
  .toISOString().slice(0, 19).replace(/[-:]/g, "").replace("T", "-");

export const TakeSnapshot: ClaimDialog = ({ holding: { namespace, name: claim }, close }) => {
  const [name, setName] = useState(`${claim}-${stamp()}`);
  const fault = nameFault(name);
  const run = async () => {
    await post(kinds.pathOf(snapshots, namespace), {
      apiVersion: kinds.apiVersionOf(snapshots), kind: snapshots.kind, metadata: { name },
      spec: { source: { persistentVolumeClaimName: claim } },
    });
    go(url`#/volume/${namespace}/${claim}`);
  };
  return (
    <Dialog title={`Take a snapshot of ${claim}`} onClose={close}
      action={{ label: "Take snapshot", run, disabled: !!fault }}>
      <p>It keeps the files as they are now, until you delete it. Pods keep running: a database starts from it as after
        a power cut.</p>
      <TextField label="Name" value={name} onValue={setName} error={fault} />
    </Dialog>
  );
};

export const ScheduleSnapshots: ClaimDialog = ({ holding: { namespace, name, claim }, close }) => {
  const { uid, resourceVersion, annotations } = claim.metadata, before = annotations?.[scheduleKey];
  const [text, setText] = useState(before ?? "1h keep 24, 1d keep 7");
  const [typed, setTyped] = useState("");
  const made = useList(snapshots, namespace, { labelSelector: `${scheduledLabel}=${uid}` }).value?.length;
  const schedule = text.trim(), endangered = schedule && schedule !== before ? made : 0;
  const run = async () => {
    const path = kinds.pathOf(kinds.claims, namespace, name);
    const body = { metadata: { resourceVersion, annotations: { [scheduleKey]: schedule } } };
    // The API stores a schedule that it cannot read, and only warns.
    const tried = await ask(`${path}?dryRun=All`, { method: "PATCH", type: "application/merge-patch+json", body });
    const warning = warningsIn(tried.headers.get("Warning") ?? "").find((text) => text.includes(scheduleKey));
    if (warning) throw new Error(warning.replace(/^.*no snapshots are made: /, ""));
    await merge(path, body);
  };
  return (
    <Dialog title={`Schedule snapshots of ${name}`} onClose={close}
      action={{ label: "Save", run, danger: !!endangered, disabled: endangered !== 0 && typed.trim() !== name }}>
      <TextField mono label="Schedule" value={text} onValue={setText} hint={
        <><code>1h keep 24</code> takes one every hour and keeps the newest 24. Periods are in m, h, d or w.
          Without a schedule none is taken, and those that exist stay.</>} />
      {!!endangered && (
        <>
          <Note tone="warn">
            This volume has {count(endangered, "scheduled snapshot")}. Any that the new schedule does not keep is deleted
            for good.
          </Note>
          <TypedName name={name} value={typed} onValue={setTyped} />
        </>
      )}
    </Dialog>
  );
};

/** Has a Deployment mount another claim, unless its volumes have changed meanwhile. */
async function switchClaim({ namespace, name, template }: Application, from: string, to: string) {
  const body = (template.spec?.volumes ?? []).flatMap((volume, i) => {
    const path = `/spec/template/spec/volumes/${i}/persistentVolumeClaim/claimName`;
    const change = [{ op: "test", path, value: from }, { op: "replace", path, value: to }];
    return volume.persistentVolumeClaim?.claimName === from ? change : [];
  });
  await read(kinds.pathOf(kinds.deployments, namespace, name),
    { method: "PATCH", type: "application/json-patch+json", body })
    .catch((thrown: unknown) => {
      toast(`${to} was created, but ${name} may still use ${from}: ${failureOf(thrown).message}`, "bad");
    });
}

export function RestoreSnapshot({ snapshot, close }: Closing & { snapshot: Snapshot }) {
  const { namespace = "", name: own } = snapshot.metadata, of = snapshot.spec.source.persistentVolumeClaimName ?? own;
  const all = useHoldings(namespace).value, taken = all?.map((h) => h.name) ?? [], source = all?.find((h) => h.name === of);
  const [typed, setName] = useState<string>();
  const [sent, setSent] = useState<string>(); // which is taken a moment before the dialog closes
  const name = typed ?? sent ?? freeName(of, taken), fault = nameFault(name, name === sent ? [] : taken);
  const candidate = source && switchable(source), rights = useRights(namespace);
  const application = candidate && rights.may("patch", kinds.deployments, { name: candidate.name }) ? candidate : undefined;
  const [switched, setSwitched] = useState(false);
  const run = async () => {
    setSent(name);
    await post(kinds.pathOf(kinds.claims, namespace), claimFrom(snapshot, name, source?.claim));
    if (application && switched) await switchClaim(application, of, name);
    go(url`#/volume/${namespace}/${name}`);
  };
  return (
    <Dialog title={`Restore ${own}`} onClose={close} action={{ label: "Restore", run, disabled: !all || !!fault }}>
      <p>A new claim gets the files of {of} as of {moment(takenAt(snapshot))}. Nothing is overwritten.</p>
      <TextField label="New claim" value={name} onValue={setName} error={fault}
        hint="Its volume is created when the first pod uses it." />
      {application && (
        <CheckField label={`Restart ${application.name} with it`} value={switched} onValue={setSwitched}
          hint={`It no longer sees what was written since the snapshot. That stays in ${of}.`} />
      )}
      {source && !application && source.applications.length > 0 && (
        <p class="soft small">
          To have it take the place of {of}: stop the application, delete that claim, and restore under its name.
        </p>
      )}
    </Dialog>
  );
}

const pathOf = ({ metadata: { namespace, name } }: Snapshot) => kinds.pathOf(snapshots, namespace, name);

/** Takes a snapshot out of its schedule's retention. */
export async function keepSnapshot(snapshot: Snapshot) {
  await merge(pathOf(snapshot), { metadata: { labels: { [scheduledLabel]: null } } });
  toast(`${snapshot.metadata.name} stays until you delete it.`);
}

/** `claims` are those of its namespace. */
export function deleteSnapshot(snapshot: Snapshot, claims: kinds.Claim[]) {
  const { name, uid } = snapshot.metadata;
  const waiting = claims.filter(({ spec }) =>
    !spec?.volumeName && spec?.dataSource?.kind === snapshots.kind && spec.dataSource.name === name);
  confirmThen({
    title: `Delete ${name}?`, action: "Delete", typed: name,
    body: (
      <>
        <p>The files as of {moment(takenAt(snapshot))} are deleted for good, unless the snapshot's class retains them.
          No volume changes.</p>
        {waiting.map(({ metadata }) => (
          <Note key={metadata.uid} tone="warn">The claim {metadata.name} has not got these files yet, and never will.</Note>
        ))}
      </>
    ),
    run: () => remove(pathOf(snapshot), { preconditions: { uid } }),
  });
}
