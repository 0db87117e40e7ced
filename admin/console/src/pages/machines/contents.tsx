// The pods and volumes that are on one machine.

import { Boxes, Database, ScrollText } from "lucide-preact";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import type { Live } from "../../api/live";
import { useRights } from "../../api/rights";
import { useVolumes, type Volume } from "../../api/site";
import { byText, bytes } from "../../model/format";
import { linkTo } from "../../model/links";
import { podState, restarts } from "../../model/pods";
import { inProject } from "../../model/volumes";
import { ButtonLink } from "../../ui/button";
import { Ago, Badge, StateMark } from "../../ui/marks";
import { Await, Empty } from "../../ui/notes";
import { Card } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { workloadOf } from "./model";

const titleOf = ({ metadata }: kinds.Pod) => `${metadata.namespace ?? ""}/${metadata.name}`;

export function Pods({ pods }: { pods: Live<kinds.Pod[]> }) {
  const logs = useRights("").may("get", kinds.pods, { subresource: "log" });
  return (
    <Card title="Pods" flush>
      <Await live={pods}>
        {(all) => (
          <Table label="Pods" rows={all.toSorted((a, b) => byText(titleOf(a), titleOf(b)))} rowKey={(pod) => pod.metadata.uid}
            empty={<Empty icon={Boxes} title="No pods run here" />}
            columns={[
              { title: "Pod", sort: titleOf, cell: (pod) =>
                <Name href={linkTo(workloadOf(pod))} sub={pod.metadata.namespace}>{pod.metadata.name}</Name> },
              { title: "State", sort: (pod) => podState(pod).text, cell: (pod) => <StateMark state={podState(pod)} /> },
              { title: "Restarts", numeric: true, minor: true, sort: restarts, cell: restarts },
              { title: "Age", numeric: true, minor: true, cell: (pod) => <Ago bare time={pod.metadata.creationTimestamp} /> },
              logs && {
                title: "", minor: true,
                cell: ({ metadata: { namespace = "", name } }) =>
                  <ButtonLink small look="quiet" icon={ScrollText} label={`Logs of ${name}`}
                    href={url`#/logs/${namespace}/${name}`} />,
              },
            ]} />
        )}
      </Await>
    </Card>
  );
}

export function Volumes({ name }: { name: string }) {
  const here = (volume: Volume) => volume.peer === name || volume.copies?.some((copy) => copy.peer === name);
  return (
    <Card title="Volumes" flush>
      <Await live={useVolumes("")}>
        {(all) => (
          <Table label="Volumes" rowKey={(volume) => volume.name}
            empty={<Empty icon={Database} title="No volume or copy is here" />}
            rows={(all ?? []).filter(here).sort((a, b) => Number(b.peer === name) - Number(a.peer === name))}
            columns={[
              { title: "Claim", cell: (volume) => <Claim volume={volume} /> },
              { title: "Here is", cell: (volume) => <Share volume={volume} name={name} /> },
              { title: "Used", numeric: true, cell: ({ used }) => !!used && bytes(used) },
            ]} />
        )}
      </Await>
    </Card>
  );
}

function Claim({ volume }: { volume: Volume }) {
  const [namespace, name] = volume.claim?.split("/") ?? [];
  if (!name) return <Name sub="no claim">{volume.name}</Name>;
  return <Name href={linkTo({ kind: "PersistentVolumeClaim", namespace, name })} sub={namespace}>{inProject(volume.alias) ?? name}</Name>;
}

/** What a machine has of a volume. */
function Share({ volume, name }: { volume: Volume; name: string }) {
  const copy = volume.copies?.find((c) => c.peer === name);
  if (volume.peer === name || !copy) {
    const local = volume.kind === "local";
    return <Badge tone={local ? "warn" : "accent"}>{local ? "the only files (local)" : "the primary"}</Badge>;
  }
  const age = copy.at ? (copy.synchronous ? "in sync" : <><Ago bare time={copy.at} /> old</>)
    : copy.unknown ? "of unknown age" : "not made yet";
  const badge = <Badge tone={copy.outdated ? "warn" : "idle"}>{copy.outdated ? "an outdated copy" : "a copy"}</Badge>;
  return <>{badge} <span class="soft small">{age}</span></>;
}
