// The data of deleted claims, and data that a volume went on without.

import { ArchiveRestore, FileText, RotateCcw, Trash2 } from "lucide-preact";
import { url } from "../../api/client";
import { user } from "../../api/session";
import { bytes, byText, duration } from "../../model/format";
import { Button, ButtonLink } from "../../ui/button";
import { Ago, Badge } from "../../ui/marks";
import { Menu } from "../../ui/menu";
import { Await, Empty, Note } from "../../ui/notes";
import { Card } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { useKept, type KeptData } from "./api";
import { discardKept, nameOf, restoreKept } from "./kept-dialogs";
import { split } from "./model";
import type { Kept } from "./types";

const reasons: Record<string, string> = {
  diverged: "Has the writes that a failover left behind",
  unsynced: "Left behind by a failover. The volume has all that was synced",
  replaced: "The volume as it was before a restore",
  retained: "Deleted with the policy Retain",
  orphaned: "The cluster does not know its volume",
};

export function KeptList({ namespace }: { namespace: string }) {
  return (
    <Await live={useKept(namespace)}>
      {({ items, unasked }) => (
        <>
          <Unasked unasked={unasked} />
          <Card flush>
            {items?.length ? <KeptTable rows={items} all={items} namespace={namespace} /> : (
              <Empty icon={ArchiveRestore} title="No data is kept">
                The files of a deleted volume stay here for a day, and writes that a failover has left behind until you
                decide.
              </Empty>
            )}
          </Card>
        </>
      )}
    </Await>
  );
}

/** What is kept of one claim, if anything is. */
export function KeptOf({ namespace, name }: { namespace: string; name: string }) {
  const all = useKept(namespace).value?.items ?? [], rows = all.filter((k) => k.claim === `${namespace}/${name}`);
  return rows.length === 0 ? null : <Card flush title="Kept data"><KeptTable one {...{ rows, all, namespace }} /></Card>;
}

export function Unasked({ unasked = {} }: Pick<KeptData, "unasked">) {
  return (
    <>
      {Object.entries(unasked).map(([peer, why]) => (
        <Note key={peer} tone="warn">The kept data on {peer} cannot be listed, and may be newer: {why}.</Note>
      ))}
    </>
  );
}

/** `all` has the others that were kept together with the rows. `one`: they are of one claim. */
function KeptTable({ rows, all, namespace, one = false }: { rows: Kept[]; all: Kept[]; namespace: string; one?: boolean }) {
  const admin = user.value?.admin ?? false;
  const left = (k: Kept) => (k.left < 0 ? "until discarded" : `${duration(k.left / 1e9)} more`);
  // What a failover has left is kept from when its machine returns, which says nothing about the data.
  const dated = (k: Kept) => k.reason !== "diverged" && k.reason !== "unsynced";
  const why = (k: Kept) => <><Badge tone={k.reason === "diverged" ? "warn" : "idle"}>{k.reason}</Badge>{" "}
    {dated(k) && <span class="soft small"><Ago time={k.since} /></span>}
    <p class="soft small">{reasons[k.reason]}</p></>;
  return (
    <>
      <Table label="Kept data" rows={[...rows].sort((a, b) => byText(b.since, a.since))} rowKey={(k) => k.name} empty={null}
        columns={[
          !one && { title: "Claim", sort: nameOf,
            cell: (k) => <Name sub={!namespace && split(k.claim)[0]}>{nameOf(k)}</Name> },
          { title: "Why", cell: why },
          { title: "Last change", sort: (k) => k.at ?? "", cell: (k) => k.at && <Ago time={k.at} /> },
          { title: "Kept for", sort: (k) => (k.left < 0 ? Number.MAX_VALUE : k.left),
            cell: (k) => <span class="number">{left(k)}</span> },
          !one && { title: "On", minor: true, cell: (k) => k.peers.join(", ") },
          { title: "Size", numeric: true, sort: (k) => k.bytes, cell: (k) => k.bytes > 0 && bytes(k.bytes) },
          admin && { title: "", cell: (k) => <Actions kept={k} group={all.filter(({ id }) => id === k.id)} /> },
        ]} />
      {!admin && (
        <Note tone="idle">An administrator can restore this data. To take back a restore, see Restore points.</Note>
      )}
    </>
  );
}

function Actions({ kept, group }: { kept: Kept; group: Kept[] }) {
  return (
    <>
      {["diverged", "unsynced", "replaced"].includes(kept.reason) && (
        <ButtonLink small icon={FileText} label={`Files of the kept ${nameOf(kept)}`} href={url`#/kept/${kept.id}`}>Files</ButtonLink>
      )}
      <Button small icon={RotateCcw} label={`Restore ${nameOf(kept)}`}
        onClick={() => { restoreKept(kept, group); }}>Restore</Button>
      <Menu small label={`Actions for the kept ${nameOf(kept)}`}
        items={[{ label: "Discard", icon: Trash2, danger: true, run: () => { discardKept(kept, group); } }]} />
    </>
  );
}
