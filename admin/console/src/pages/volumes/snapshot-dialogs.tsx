// Taking, scheduling and deleting snapshots.

import { useState } from "preact/hooks";
import { ask, merge, post, remove, url } from "../../api/client";
import { peerTime } from "../../api/clock";
import * as kinds from "../../api/kinds";
import { useList } from "../../api/watch";
import { warningsIn } from "../../editor/requests";
import { go } from "../../frame/place";
import { count, moment } from "../../model/format";
import { confirmThen, TypedName } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { TextField } from "../../ui/form";
import { Note } from "../../ui/notes";
import { toast } from "../../ui/toast";
import { snapshots } from "./api";
import { nameFault, scheduledLabel, scheduleKey, takenAt } from "./model";
import type { ClaimDialog } from "./dialogs";
import type { Snapshot } from "./types";

/** 20261220-102736, in the browser's zone. */
const stamp = (now = new Date(peerTime())) => new Date(now.getTime() - now.getTimezoneOffset() * 60_000)
  .toISOString().slice(0, 19).replace(/[-:]/g, "").replace("T", "-");

export const TakeSnapshot: ClaimDialog = ({ holding: { namespace, name: claim, alias }, close }) => {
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
    <Dialog title={`Take a snapshot of ${alias}`} onClose={close}
      action={{ label: "Take snapshot", run, disabled: !!fault }}>
      <p>It keeps the files as they are now, until you delete it. Pods keep running: a database starts from it as after
        a power cut.</p>
      <TextField label="Name" value={name} onValue={setName} error={fault} />
    </Dialog>
  );
};

export const ScheduleSnapshots: ClaimDialog = ({ holding: { namespace, name, alias, claim }, close }) => {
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
    <Dialog title={`Schedule snapshots of ${alias}`} onClose={close}
      action={{ label: "Save", run, danger: !!endangered, disabled: endangered !== 0 && typed.trim() !== alias }}>
      <TextField mono label="Schedule" value={text} onValue={setText} hint={
        <><code>1h keep 24</code> takes one every hour and keeps the newest 24. Periods are in m, h, d or w.
          Without a schedule none is taken, and those that exist stay.</>} />
      {!!endangered && (
        <>
          <Note tone="warn">
            This volume has {count(endangered, "scheduled snapshot")}. Any that the new schedule does not keep is deleted
            for good.
          </Note>
          <TypedName name={alias} value={typed} onValue={setTyped} />
        </>
      )}
    </Dialog>
  );
};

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
