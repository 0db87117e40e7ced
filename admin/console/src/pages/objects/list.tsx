// The objects of one kind.

import { Shapes, Trash2 } from "lucide-preact";
import { useState } from "preact/hooks";
import { url } from "../../api/client";
import { apiVersionOf } from "../../api/kinds";
import { useRights } from "../../api/rights";
import { idOf, type Served } from "../../editor/discovery";
import { namespace, place } from "../../frame/place";
import { count } from "../../model/format";
import { Button } from "../../ui/button";
import { CheckField } from "../../ui/form";
import { Badge } from "../../ui/marks";
import { Await, Empty } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Filter, matches, Name, Table, type Column } from "../../ui/table";
import { isPermanent, removeObject } from "./remove";
import { secondsIn, useListing, type Heading, type Row } from "./table";

export function List({ kind }: { kind: Served }) {
  const within = kind.namespaced ? namespace.value : "";
  const [filter, setFilter] = useState(place.peek().query.get("filter") ?? "");
  const [wide, setWide] = useState(false);
  const deletable = useRights(within).may("delete", kind) && kind.verbs.includes("delete");
  const name: Column<Row> = {
    title: "Name", sort: (row) => row.name,
    cell: (row) => (
      <div class="row">
        <Name href={url`#/object/${row.namespace || "-"}/${idOf(kind)}/${row.name}`} sub={!within && row.namespace}>
          {row.name}
        </Name>
        {row.metadata?.deletionTimestamp && <Badge tone="busy">Deleting</Badge>}
      </div>
    ),
  };
  const buttons: Column<Row> = {
    title: "", minor: true,
    cell: (row) => !isPermanent(kind, row.name) && (
      <Button look="quiet" small icon={Trash2} label={`Delete ${row.name}`}
        onClick={() => { removeObject(kind, row); }} />
    ),
  };
  const none = <Card flush><Empty icon={Shapes} title={`There is no ${kind.kind}${within && ` in ${within}`}`} /></Card>;
  return (
    <>
      <PageHeader title={kind.kind} above={[["All objects", "#/objects"]]}>
        {apiVersionOf(kind)} · {kind.namespaced ? within || "all namespaces" : "the whole cluster"}
      </PageHeader>
      <Await live={useListing(kind, within)}>
        {({ headings, rows }) => rows.length === 0 ? none : (
          <>
            <div class="row objects-bar">
              <Filter label={`Filter ${count(rows.length, "object")}`} value={filter} onValue={setFilter} />
              {headings.some((heading) => heading.priority) && (
                <CheckField label="All columns" value={wide} onValue={setWide} />
              )}
            </div>
            <Card flush>
              <Table label={kind.kind} rowKey={(row) => `${row.namespace}/${row.name}`}
                empty={<Empty title="No object matches" />}
                rows={rows.filter((row) => matches(filter, row.name, row.namespace, ...row.cells.values()))}
                columns={[
                  name, ...headings.filter((h) => h.name !== "Name" && (wide || !h.priority)).map(columnOf),
                  deletable && buttons,
                ]} />
            </Card>
          </>
        )}
      </Await>
    </>
  );
}

function columnOf({ name }: Heading): Column<Row> {
  const text = (row: Row) => row.cells.get(name) ?? "";
  const age = /^(Age|(First|Last) Seen)$/i.test(name);
  return {
    title: name, numeric: age, sort: (row) => (age ? secondsIn(text(row)) : undefined) ?? text(row),
    cell: (row) => text(row) && <span class={age ? "soft" : undefined}>{text(row)}</span>,
  };
}
