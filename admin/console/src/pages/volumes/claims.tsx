// The list of volumes.

import { Database } from "lucide-preact";
import { useState } from "preact/hooks";
import { url } from "../../api/client";
import { useRights } from "../../api/rights";
import { useVolumes } from "../../api/site";
import { useList } from "../../api/watch";
import { bytes, count } from "../../model/format";
import { linkTo } from "../../model/links";
import { borrowersOf, folderOf } from "../../model/volumes";
import { StateMark } from "../../ui/marks";
import { Menu } from "../../ui/menu";
import { Await, Empty } from "../../ui/notes";
import { Card } from "../../ui/page";
import { Filter, matches, Name, Table, type Column } from "../../ui/table";
import { useActions } from "./actions";
import { persistentVolumes } from "./api";
import { useHoldings } from "./holdings";
import { claimState, type Holding } from "./model";
import { CopyMark, Offer, Use, UsedBy } from "./parts";

export function ClaimList({ namespace }: { namespace: string }) {
  const [filter, setFilter] = useState("");
  const wanted = (h: Holding) => matches(filter, h.namespace, h.name, h.alias, h.volume?.peer, claimState(h).text,
    folderOf(h.claim)?.where, ...borrowersOf(h.claim), ...h.applications.map((a) => a.name));
  return (
    <Await live={useHoldings(namespace)}>
      {(all) => (
        <>
          {all.length > 0 && (
            <div class="row apart">
              <Filter label="Filter volumes" value={filter} onValue={setFilter} />
              <span class="soft">{summary(all)}</span>
            </div>
          )}
          <Card flush>
            <Table label="Volumes" columns={columns(namespace)} rows={all.filter(wanted)}
              rowKey={(h) => h.claim.metadata.uid}
              empty={all.length > 0 ? <Empty title="No volume matches" /> : (
                <Empty icon={Database} title={namespace ? `No volumes in ${namespace}` : "No volumes yet"}>
                  An application that is deployed with a volume keeps its files across restarts. They are copied to a
                  second machine, and follow it there.
                </Empty>
              )} />
          </Card>
          <Unclaimed namespace={namespace} claims={all} />
        </>
      )}
    </Await>
  );
}

function summary(all: Holding[]): string {
  const used = all.reduce((n, h) => n + (h.used ?? 0), 0);
  return count(all.length, "volume") + (used ? `, ${bytes(used)} used` : "");
}

const columns = (namespace: string): Column<Holding>[] => [
  {
    title: "Claim", sort: (h) => h.alias,
    cell: (h) => {
      const sub = [!namespace && h.namespace, folderOf(h.claim)?.where].filter(Boolean).join(", ");
      return <Name href={url`#/volume/${h.namespace}/${h.name}`} sub={sub}>{h.alias}</Name>;
    },
  },
  { title: "State", sort: (h) => claimState(h).text, cell: (h) => <StateMark state={claimState(h)} /> },
  { title: "Use", sort: (h) => h.used ?? 0, cell: (h) => <Use holding={h} /> },
  { title: "Machine", sort: (h) => h.volume?.peer ?? "", cell: (h) => h.volume?.peer },
  { title: "Copies", cell: (h) => <Copies holding={h} /> },
  { title: "Used by", minor: true, cell: (h) => <UsedBy holding={h} /> },
  { title: "", cell: (h) => <Actions holding={h} /> },
];

function Copies({ holding: { volume } }: { holding: Holding }) {
  if (!volume) return null;
  if (!volume.copies?.length) return <span class="soft">{volume.kind === "local" ? "None: it is local" : "None"}</span>;
  return <div class="volume-copies">{volume.copies.map((copy) => <CopyMark key={copy.peer} copy={copy} />)}</div>;
}

function Actions({ holding }: { holding: Holding }) {
  const { promote, snapshot, grow, move, remove } = useActions(holding);
  return (
    <>
      <Offer small item={promote} />
      <Menu small label={`Actions for ${holding.alias}`} items={[snapshot, grow, move, remove]} />
    </>
  );
}

/** Volumes that have outlived their claims, as with the reclaim policy Retain. They still take room. */
function Unclaimed({ namespace, claims }: { namespace: string; claims: Holding[] }) {
  const claimed = new Set(claims.map((h) => h.claim.spec?.volumeName));
  const rows = useVolumes(namespace).value?.filter((v) => !claimed.has(v.name)) ?? [];
  const retained = useRetained(rows.length > 0);
  const shown = rows.filter((v) => retained.has(v.name) && (!namespace || v.claim?.startsWith(`${namespace}/`)));
  return shown.length === 0 ? null : (
    <Card flush title="Retained without a claim">
      <Table label="Retained volumes" rows={shown} rowKey={(v) => v.name} empty={null} columns={[
        { title: "Volume", cell: (v) => <Name href={linkTo({ kind: "PersistentVolume", name: v.name })}>{v.name}</Name> },
        { title: "Last claim", cell: (v) => v.claim },
        { title: "Machine", cell: (v) => v.peer },
        { title: "Used", numeric: true, cell: (v) => v.used !== undefined && bytes(v.used) },
      ]} />
    </Card>
  );
}

/** The names of the PersistentVolumes that stay without a claim, if they are wanted and the user may list them. */
function useRetained(wanted: boolean): Set<string> {
  const may = useRights("").may("list", persistentVolumes);
  const all = useList(persistentVolumes, wanted && may ? "" : null).value ?? [];
  return new Set(all.filter((pv) => pv.spec?.persistentVolumeReclaimPolicy === "Retain").map((pv) => pv.metadata.name));
}
