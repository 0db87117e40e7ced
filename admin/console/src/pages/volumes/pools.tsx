// The disks on which the peers keep volumes, and what wears them.

import { usePoll } from "../../api/poll";
import { bytes, byText } from "../../model/format";
import { ClaimName } from "../../ui/claim-name";
import { Await, Note } from "../../ui/notes";
import { Card } from "../../ui/page";
import { Name, Table } from "../../ui/table";

/** Follows inventory.Pool. One without a name stands for a peer that does not answer. */
interface Pool {
  peer: string;
  name: string;
  dir?: string;
  size: number;
  room: number;
  fault?: string;
  writtenDaily?: number;
  writtenDailyBy?: Record<string, number>;
}

const keyOf = (pool: Pool) => `${pool.peer}/${pool.name}`;

export function PoolList() {
  return (
    <Await live={usePoll<Pool[]>("/rookery/v1/pools", 30)}>
      {(pools) => (
        <>
          {pools.filter((p) => p.fault).map((p) => (
            <Note key={keyOf(p)} tone="warn">
              {p.name ? `Pool ${p.name} of ${p.peer} cannot be used` : `${p.peer} does not list its pools`}: {p.fault}.
            </Note>
          ))}
          <Card flush>
            <Table label="Pools" rows={pools.filter((p) => p.name)} rowKey={keyOf} empty={null} columns={[
              { title: "Pool", sort: keyOf, cell: (p) => <Name sub={p.dir}>{p.name} on {p.peer}</Name> },
              { title: "Room", numeric: true, sort: (p) => p.room, cell: (p) => p.size > 0 && bytes(p.room) },
              { title: "Written a day", numeric: true, sort: (p) => p.writtenDaily ?? 0,
                cell: (p) => (p.writtenDaily ? bytes(p.writtenDaily) : "not known") },
              { title: "By volume, estimated", cell: (p) => <Writers by={p.writtenDailyBy ?? {}} /> },
            ]} />
          </Card>
        </>
      )}
    </Await>
  );
}

function Writers({ by }: { by: Record<string, number> }) {
  const sorted = Object.entries(by).sort(([a, x], [b, y]) => y - x || byText(a, b));
  return <>{sorted.map(([claim, daily]) => (
    <p key={claim}><ClaimName claim={claim} /> <span class="soft number">{bytes(daily)}</span></p>
  ))}</>;
}
