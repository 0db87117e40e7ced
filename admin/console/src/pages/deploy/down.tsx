import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { projectLabel, useRecords } from "../../api/projects";
import { useList } from "../../api/watch";
import { namespace } from "../../frame/place";
import { Card } from "../../ui/page";
import { Name, Table } from "../../ui/table";

/** The Compose projects that have no workloads, and so are not among the applications. */
export function ProjectsDown() {
  const within = namespace.value, selector = { labelSelector: projectLabel };
  const records = useRecords(within);
  const asked = records.value?.length ? within : null;
  const lists = [
    useList(kinds.deployments, asked, selector), useList(kinds.daemonSets, asked, selector), useList(kinds.jobs, asked, selector),
  ];
  if (lists.some((list) => !list.value)) return null;
  const up = new Set(lists.flatMap<kinds.Stored>((list) => list.value ?? []).map((workload) => workload.metadata.namespace));
  const down = (records.value ?? []).flatMap(({ metadata: { namespace: own = "" }, data }) =>
    (up.has(own) ? [] : { own, name: data?.project ?? own, from: data?.directory }));
  if (down.length === 0) return null;
  return (
    <Card title="Projects that are down" flush>
      <Table label="Projects that are down" rows={down} rowKey={({ own }) => own} empty={null} columns={[
        { title: "Project", cell: ({ own, name }) => <Name href={url`#/project/${own}/${name}`}>{name}</Name> },
        { title: "Applied from", cell: ({ from }) => <span class="soft">{from}</span> },
      ]} />
    </Card>
  );
}
