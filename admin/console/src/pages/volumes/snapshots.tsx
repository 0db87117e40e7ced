// The snapshots of a namespace, and those of one volume.

import { CalendarClock, Camera, FileText, Pin, Trash2 } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { useList } from "../../api/watch";
import { go } from "../../frame/place";
import { byText } from "../../model/format";
import { Button, ButtonLink } from "../../ui/button";
import { ClaimName } from "../../ui/claim-name";
import { Ago, StateMark } from "../../ui/marks";
import { Menu } from "../../ui/menu";
import { Await, Empty } from "../../ui/notes";
import { Card } from "../../ui/page";
import { Filter, matches, Name, Table } from "../../ui/table";
import { snapshots } from "./api";
import { originOf, scheduleKey, snapshotState, takenAt, type Holding } from "./model";
import { opener } from "./dialogs";
import { pageOf } from "./files-api";
import { RestoreButton } from "./restore";
import { deleteSnapshot, keepSnapshot, ScheduleSnapshots } from "./snapshot-dialogs";
import type { Snapshot } from "./types";

const sourceOf = (s: Snapshot) => s.spec.source.persistentVolumeClaimName;

export function SnapshotList({ namespace }: { namespace: string }) {
  const [filter, setFilter] = useState("");
  const none = (
    <Empty icon={Camera} title="No snapshots" action={<ButtonLink href="#/volumes">Choose a volume</ButtonLink>}>
      A snapshot is taken in an instant, and lets you go back after a bad upgrade or a mistake.
    </Empty>
  );
  return (
    <Await live={useList(snapshots, namespace)}>
      {(all) => (
        <>
          {all.length > 0 && <div class="row"><Filter label="Filter snapshots" value={filter} onValue={setFilter} /></div>}
          <Card flush>
            <Snapshots mixed namespace={namespace} empty={all.length > 0 ? <Empty title="No snapshot matches" /> : none}
              rows={all.filter((s) => matches(filter, s.metadata.namespace, s.metadata.name, sourceOf(s), originOf(s)))} />
          </Card>
        </>
      )}
    </Await>
  );
}

export function SnapshotsOf({ holding: { namespace, name, claim } }: { holding: Holding }) {
  const rights = useRights(namespace), listed = rights.may("list", snapshots);
  const live = useList(snapshots, listed ? namespace : null), schedule = claim.metadata.annotations?.[scheduleKey];
  const actions = (
    <>
      {schedule && <code>{schedule}</code>}
      {rights.may("patch", kinds.claims, { name }) && (
        <Button small icon={CalendarClock} onClick={() => { opener(ScheduleSnapshots)(namespace, name); }}>Schedule</Button>
      )}
    </>
  );
  return !listed ? null : (
    <Card flush title="Snapshots" actions={actions}>
      <Await live={live}>
        {(all) => (
          <Snapshots namespace={namespace} rows={all.filter((s) => sourceOf(s) === name)}
            empty={<p class="card-body soft">None yet. A snapshot lets you go back after a bad upgrade or a mistake.</p>} />
        )}
      </Await>
    </Card>
  );
}

interface Props {
  namespace: string;
  rows: Snapshot[];
  /** They are of several claims. */
  mixed?: boolean;
  empty: ComponentChildren;
}

function Snapshots({ namespace, rows, mixed = false, empty }: Props) {
  const claims = useList(kinds.claims, namespace).value;
  const beside = (s: Snapshot) => claims?.filter((c) => c.metadata.namespace === s.metadata.namespace) ?? [];
  const source = (s: Snapshot) => (!claims || beside(s).some((c) => c.metadata.name === sourceOf(s))
    ? <a href={url`#/volume/${s.metadata.namespace ?? ""}/${sourceOf(s) ?? ""}`}>
        <ClaimName claim={sourceOf(s) ?? ""} namespace={s.metadata.namespace} />
      </a>
    : sourceOf(s) && <>{sourceOf(s)} <span class="soft">(deleted)</span></>);
  const sub = (s: Snapshot) => (namespace ? originOf(s) : `${s.metadata.namespace ?? ""} · ${originOf(s)}`);
  return (
    <Table label="Snapshots" rows={[...rows].sort((a, b) => byText(takenAt(b), takenAt(a)))} empty={empty}
      rowKey={(s) => s.metadata.uid} columns={[
        { title: "Snapshot", sort: (s) => s.metadata.name, cell: (s) => <Name sub={sub(s)}>{s.metadata.name}</Name> },
        mixed && { title: "Of", sort: (s) => sourceOf(s) ?? "", cell: source },
        {
          title: "State",
          cell: (s) => <><StateMark state={snapshotState(s)} /><p class="soft small">{s.status?.error?.message}</p></>,
        },
        { title: "Taken", sort: takenAt, cell: (s) => <Ago time={takenAt(s)} /> },
        { title: "", cell: (s) => <Actions snapshot={s} claims={beside(s)} /> },
      ]} />
  );
}

function Actions({ snapshot, claims }: { snapshot: Snapshot; claims: kinds.Claim[] }) {
  const { name, namespace = "", deletionTimestamp } = snapshot.metadata, origin = originOf(snapshot);
  const { may } = useRights(namespace), claim = sourceOf(snapshot);
  return deletionTimestamp ? null : (
    <>
      {snapshot.status?.readyToUse && claim && origin !== "Checkpoint" && (
        <RestoreButton point={{ namespace, name: `snapshot/${name}`, claims: [claim] }} />
      )}
      <Menu small label={`Actions for ${name}`} items={[
        snapshot.status?.readyToUse && !!claim && may("create", kinds.pods) && may("create", kinds.claims) &&
          { label: "Browse files", icon: FileText, run: () => { go(pageOf({ namespace, claim, snapshot: name, path: "" })); } },
        origin === "Scheduled" && may("patch", snapshots) &&
          { label: "Keep for good", icon: Pin, run: () => keepSnapshot(snapshot) },
        // That of a Checkpoint goes with it: without one of its snapshots, an update could not be undone with its data.
        origin !== "Checkpoint" && may("delete", snapshots) &&
          { label: "Delete", icon: Trash2, danger: true, run: () => { deleteSnapshot(snapshot, claims); } },
      ]} />
    </>
  );
}
