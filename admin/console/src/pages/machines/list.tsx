// All machines, with how they are and what they use.

import { Plus, Scale } from "lucide-preact";
import { useState } from "preact/hooks";
import { url } from "../../api/client";
import { useRights } from "../../api/rights";
import { useStatus, useUsage, useVolumes, type Metric, type Status } from "../../api/site";
import { bytes, cores, count, load } from "../../model/format";
import { Button, ButtonLink } from "../../ui/button";
import { Meter, StateMark } from "../../ui/marks";
import { Await, Note, Prose } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { MachineActions } from "./actions";
import { AddDialog, Tokens } from "./add";
import { CordonBadge } from "./drain";
import { useMachines } from "./live";
import { addressOf, machineState, roleOf, type Machine } from "./model";
import { mayRebalance } from "./rebalance";

export function MachineList() {
  const machines = useMachines(), status = useStatus().value, rights = useRights("kube-system");
  const [adding, setAdding] = useState(false);
  const actions = (
    <>
      {mayRebalance(rights) && <ButtonLink href="#/machines/rebalance" icon={Scale}>Rebalance</ButtonLink>}
      {rights.admin && <Button look="primary" icon={Plus} onClick={() => { setAdding(true); }}>Add a machine</Button>}
    </>
  );
  return (
    <>
      <PageHeader title="Machines" actions={machines.value && actions}>
        {status?.quorum && summary(status)}
      </PageHeader>
      {status && <Safety status={status} />}
      <Card flush><Await live={machines}>{(all) => <MachineTable machines={all} status={status} />}</Await></Card>
      {rights.admin && <Tokens />}
      {adding && machines.value && <AddDialog machines={machines.value} onClose={() => { setAdding(false); }} />}
    </>
  );
}

function summary({ peers, leader = "being elected" }: Status): string {
  const alive = peers.filter((peer) => peer.state === "alive").length;
  return `${alive} of ${count(peers.length, "peer")} alive; the leader is ${leader}.`;
}

function Safety({ status: { quorum, survival } }: { status: Status }) {
  if (!survival) return null;
  const text = [survival.summary, survival.note ?? ""].join(" ").trim();
  return <Note tone={survival.survives ? "good" : quorum ? "warn" : "bad"}><Prose text={text} /></Note>;
}

function MachineTable({ machines, status }: { machines: Machine[]; status?: Status }) {
  const usage = useUsage("", { of: "nodes", since: "10m" }).value, volumes = useVolumes("").value ?? [];
  const podsOf = ({ name }: Machine) => status?.pods.byPeer?.[name] ?? 0;
  const use = (title: string, of: "cpu" | "memory" | "disk", format: (n: number) => string) => !!status && {
    title,
    cell: (m: Machine) => m.node && (
      <Use label={`${title} of ${m.name}`}
        metric={usage?.nodes?.find((series) => series.name === m.name)?.[of]} format={format} />
    ),
  };
  const data = ({ name }: Machine) => {
    const primaries = volumes.filter((volume) => volume.peer === name).length;
    const copies = volumes.filter((volume) => volume.copies?.some((copy) => copy.peer === name)).length;
    return <>{primaries}{copies > 0 && <span class="soft small"> + {count(copies, "copy", "copies")}</span>}</>;
  };
  return (
    <Table label="Machines" rows={machines} rowKey={(m) => m.name} empty={null} columns={[
      {
        title: "Machine", sort: (m) => m.name,
        cell: (m) =>
          <Name href={url`#/machine/${m.name}`} sub={[addressOf(m), roleOf(m)].filter(Boolean).join(" · ")}>{m.name}</Name>,
      },
      { title: "State", cell: (m) =>
        <div class="row"><StateMark state={machineState(m)} /><CordonBadge machine={m} /></div> },
      use("CPU", "cpu", cores), use("Memory", "memory", bytes), use("Disk", "disk", bytes),
      !!status && { title: "Pods", numeric: true, sort: podsOf, cell: (m) => m.node && podsOf(m) },
      !!status && { title: "Volumes", numeric: true, cell: (m) => m.node && data(m) },
      {
        title: "Version", minor: true,
        cell: (m) => <span class={m.peer?.outdated ? "warn toned" : "soft"}>
          {m.peer?.version ?? m.node?.status?.nodeInfo?.kubeletVersion}
        </span>,
      },
      { title: "", cell: (m) => <MachineActions machine={m} inRow /> },
    ]} />
  );
}

function Use({ label, metric, format }: { label: string; metric?: Metric; format: (n: number) => string }) {
  if (typeof metric?.now !== "number" || !metric.capacity) return <span class="soft">–</span>;
  const used = format === cores ? load(metric.now, metric.capacity) : format(metric.now), all = format(metric.capacity);
  return (
    <div class="machine-use">
      <span class="small number">{used} <span class="soft">of {all}</span></span>
      <Meter label={label} value={metric.now} max={metric.capacity} text={`${used} of ${all}`} />
    </div>
  );
}
