// One Source.

import { GitBranch, Shapes } from "lucide-preact";
import { useState } from "preact/hooks";
import { url } from "../../api/client";
import { useObject } from "../../api/watch";
import type { PageProps } from "../../frame/routes";
import { linkTo } from "../../model/links";
import { ButtonLink } from "../../ui/button";
import { lazy } from "../../ui/lazy";
import { Badge } from "../../ui/marks";
import { Await, Empty } from "../../ui/notes";
import { Card, PageHeader, Tabs } from "../../ui/page";
import { Filter, matches, Name, Table } from "../../ui/table";
import { SourceActions } from "./actions";
import { sources, sourceState, type Item, type Source } from "./model";
import { Overview } from "./overview";

const SourceYaml = lazy(async () => {
  const { ObjectYaml } = await import("../../editor/object");
  return (names: { namespace: string; name: string }) => <ObjectYaml kind={sources} {...names} />;
});

export function SourcePage({ parts: [namespace = "", name = "", tab = ""] }: PageProps) {
  const live = useObject(sources, namespace, name), source = live.value;
  const state = source && sourceState(source), base = url`#/source/${namespace}/${name}`;
  return (
    <>
      <PageHeader title={name} above={[["Sources", "#/sources"]]}
        badges={state && <Badge tone={state.tone}>{state.text}</Badge>}
        actions={source && <SourceActions source={source} />}>
        Source in {namespace}
      </PageHeader>
      <Await live={live}>
        {(found) => (found ? (
          <>
            <Tabs label="Parts of the source" tabs={[
              { label: "Overview", href: base, current: tab !== "objects" && tab !== "yaml" },
              { label: "Objects", href: `${base}/objects`, current: tab === "objects",
                count: found.status?.inventory?.length },
              { label: "YAML", href: `${base}/yaml`, current: tab === "yaml" },
            ]} />
            {tab === "objects" ? <Objects source={found} /> : tab !== "yaml" && <Overview source={found} />}
            {tab === "yaml" && <SourceYaml namespace={namespace} name={name} />}
          </>
        ) : <Empty icon={GitBranch} title="There is no such source"
          action={<ButtonLink href="#/sources">All sources</ButtonLink>} />)}
      </Await>
    </>
  );
}

function Objects({ source: { status } }: { source: Source }) {
  const [filter, setFilter] = useState("");
  const shown = (items: Item[] = []) => items.filter((item) => matches(filter, item.kind, item.namespace, item.name));
  return (
    <>
      <Card title="Managed by the source" flush
        actions={<Filter label="Filter objects" value={filter} onValue={setFilter} />}>
        <Items label="Objects" items={shown(status?.inventory)} />
      </Card>
      {status?.retained && (
        <Card title="Left behind: no longer in the source, and not deleted" flush>
          <Items label="Left behind" items={shown(status.retained)} />
        </Card>
      )}
    </>
  );
}

const hrefOf = (item: Item) =>
  (item.kind === "ComposeProject" ? url`#/project/${item.namespace ?? ""}/${item.name}` : linkTo(item));

function Items({ label, items }: { label: string; items: Item[] }) {
  return (
    <Table label={label} rows={items} rowKey={(item) => JSON.stringify(item)}
      empty={<Empty icon={Shapes} title="No objects" />} columns={[
      { title: "Name", sort: (item) => item.name, cell: (item) => <Name href={hrefOf(item)}>{item.name}</Name> },
      { title: "Kind", sort: (item) => item.kind, cell: (item) => item.kind },
      { title: "Namespace", sort: (item) => item.namespace ?? "", cell: (item) => item.namespace },
    ]} />
  );
}
