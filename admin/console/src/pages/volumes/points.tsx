// The restore points of a claim, a workload, a namespace or the site.

import { FileText, History } from "lucide-preact";
import { useState } from "preact/hooks";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { usePoll } from "../../api/poll";
import { useRights } from "../../api/rights";
import { useScoped } from "../../api/scoped";
import { moment } from "../../model/format";
import { inProject } from "../../model/volumes";
import { ButtonLink } from "../../ui/button";
import { Ago, Badge } from "../../ui/marks";
import { Await, Empty, Note, Prose } from "../../ui/notes";
import { Card } from "../../ui/page";
import { Filter, matches, Name, Table } from "../../ui/table";
import { pageOf } from "./files-api";
import { split } from "./model";
import { RestoreButton } from "./restore";
import { Tasks } from "./tasks";
import type { Point, Points } from "./types";

interface Scope {
  /** Empty: all of the user's. */
  namespace: string;
  /** A claim's name, or a workload as KIND/NAME. Absent: the whole namespace. */
  of?: string;
}

/** Each answer asks all peers, so it is asked for seldom. */
const seconds = 10;

const join = (all: Points[]): Points => ({
  items: all.flatMap(({ items }) => items ?? []).sort((a, b) => Date.parse(b.at) - Date.parse(a.at)),
  warnings: [...new Set(all.flatMap(({ warnings }) => warnings ?? []))],
});

export function PointList({ namespace, of = "" }: Scope) {
  const path = url`/rookery/v1/namespaces/${namespace}/restore-points?of=${of}`;
  const one = usePoll<Points>(namespace ? path : null, seconds);
  const all = useScoped("", { route: namespace ? null : "restore-points", seconds, join });
  return (
    <Await live={namespace ? one : all}>
      {({ items, warnings }) => (
        <>
          {warnings?.map((warning) => <Note key={warning} tone="warn"><Prose text={warning} /></Note>)}
          {items?.length ? <PointTable points={items} namespace={namespace} of={of} /> : (
            <Card flush>
              <Empty icon={History} title="No restore points">
                Snapshots, checkpoints of updates, kept data and backups appear here. Take a snapshot on a volume's page.
              </Empty>
            </Card>
          )}
        </>
      )}
    </Await>
  );
}

/** The list for a page that shows no tasks itself. It has those of the namespace, as a restore may create a claim. */
export function PointsTab(scope: Scope) {
  return (
    <>
      <Tasks about={({ claims }) => !!claims?.some((claim) => split(claim)[0] === scope.namespace)} />
      <PointList {...scope} />
    </>
  );
}

function PointTable({ points, namespace, of }: Scope & { points: Point[] }) {
  const [filter, setFilter] = useState("");
  const claims = (p: Point) => p.claims.map((claim) => inProject(p.aliases?.[claim]) ?? claim);
  const rows = points.filter((p) => matches(filter, p.namespace, p.name, p.reason, moment(p.at), ...p.claims, ...claims(p)));
  const above = (text: string, sub: string | false) => <>{text}{sub && <p class="soft small">{sub}</p>}</>;
  return (
    <>
      <div class="row"><Filter label="Filter restore points" value={filter} onValue={setFilter} /></div>
      <Card flush>
        <Table label="Restore points" rows={rows} rowKey={(p) => `${p.namespace}/${p.name}`}
          empty={<Empty title="No restore point matches" />} columns={[
            { title: "Time", sort: (p) => Date.parse(p.at),
              cell: (p) => <Name sub={<Ago time={p.at} />}><span class="number">{moment(p.at)}</span></Name> },
            { title: "Kind", sort: (p) => p.kind, cell: (p) => <Badge>{p.kind}</Badge> },
            { title: "Reason", cell: (p) => above(p.reason, split(p.name)[1]) },
            { title: "Claims", cell: (p) => above(claims(p).join(", "), !namespace && p.namespace) },
            { title: "Place", cell: (p) => p.places?.join(", ") },
            { title: "", cell: (p) => <div class="row end"><FilesButton point={p} /><RestoreButton point={p} of={of} /></div> },
          ]} />
      </Card>
    </>
  );
}

/** Opens a snapshot, so that one file can be got back without a restore. */
function FilesButton({ point: { kind, namespace, name, claims: [claim = ""] } }: { point: Point }) {
  const { may } = useRights(namespace), href = pageOf({ namespace, claim, snapshot: split(name)[1], path: "" });
  return kind === "snapshot" && may("create", kinds.pods) && may("create", kinds.claims) &&
    <ButtonLink small icon={FileText} label={`Files of ${name}`} href={href}>Files</ButtonLink>;
}
