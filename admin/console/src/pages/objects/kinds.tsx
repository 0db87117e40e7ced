// The kinds that the user may list.

import { useState } from "preact/hooks";
import { url } from "../../api/client";
import { useRights } from "../../api/rights";
import { idOf, useKinds, type Served } from "../../editor/discovery";
import { namespace, place } from "../../frame/place";
import { byText, groupBy } from "../../model/format";
import { Await, Empty } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Filter, matches } from "../../ui/table";

/** By RESOURCE.GROUP; the first that matches counts. */
const topics: [string, RegExp][] = [
  ["Workloads", /^(pods|podtemplates|replicationcontrollers)$|^\w+\.(apps|batch|autoscaling|policy)$/],
  ["Network", /^(services|endpoints)$|\.(networking|discovery)\.k8s\.io$/],
  ["Storage", /^persistentvolume\w+$|\.storage\.k8s\.io$/],
  ["Configuration", /^(configmaps|secrets|resourcequotas|limitranges)$/],
  ["Access", /^serviceaccounts$|\.(authorization|certificates|admissionregistration)\.k8s\.io$/],
  ["Rookery", /\.rookery\.io$/],
  ["Cluster", /^\w+$|\.k8s\.io$/],
  ["Custom resources", /^/],
];

const topicOf = (kind: Served) => topics.find(([, pattern]) => pattern.test(idOf(kind)))?.[0];

export function Kinds() {
  const [filter, setFilter] = useState(place.peek().query.get("kind") ?? "");
  const here = useRights(namespace.value), cluster = useRights(""), live = useKinds();
  const shown = (kind: Served) => kind.verbs.includes("list") && (kind.namespaced ? here : cluster).may("list", kind) &&
    matches(filter, kind.kind, idOf(kind), topicOf(kind), ...kind.shortNames);
  return (
    <>
      <PageHeader title="All objects" actions={<Filter label="Filter kinds" value={filter} onValue={setFilter} />}>
        Every kind that the API serves and you may list.
      </PageHeader>
      <Await live={here.known && cluster.known ? live : {}}>{(all) => <Topics kinds={all.filter(shown)} />}</Await>
    </>
  );
}

function Topics({ kinds }: { kinds: Served[] }) {
  const byTopic = groupBy(kinds.toSorted((a, b) => byText(a.kind, b.kind)), topicOf);
  if (kinds.length === 0) return <Card flush><Empty title="No kind matches" /></Card>;
  // The group is said only where the name alone does not tell.
  const hint = (kind: Served) =>
    (topicOf(kind) === "Custom resources" || kinds.some((other) => other !== kind && other.kind === kind.kind)
      ? kind.group
      : kind.shortNames[0]);
  return (
    <div class="objects-topics">
      {topics.map(([topic]) => byTopic.has(topic) && (
        <Card key={topic} title={topic} flush>
          <ul class="plain objects-kinds">
            {byTopic.get(topic)?.map((kind) => (
              <li key={idOf(kind)}>
                <a href={url`#/objects/${idOf(kind)}`}>
                  <span>{kind.kind}</span> <span class="soft small clip">{hint(kind)}</span>
                </a>
              </li>
            ))}
          </ul>
        </Card>
      ))}
    </div>
  );
}
