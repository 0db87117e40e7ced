// One machine.

import { Server } from "lucide-preact";
import * as kinds from "../../api/kinds";
import { user } from "../../api/session";
import { useStatus, useUsage } from "../../api/site";
import { useList } from "../../api/watch";
import type { PageProps } from "../../frame/routes";
import { bytes, cores, load, quantity } from "../../model/format";
import { ButtonLink } from "../../ui/button";
import { Chart } from "../../ui/chart";
import { Events } from "../../ui/events";
import { Ago, Badge, Meter } from "../../ui/marks";
import { Await, Empty, Note, Prose } from "../../ui/notes";
import { Card, Facts, PageHeader } from "../../ui/page";
import { ProblemCard } from "../problems/list";
import { MachineActions } from "./actions";
import { Pods, Volumes } from "./contents";
import { CordonBadge, DrainProgress } from "./drain";
import { useMachines } from "./live";
import { addressOf, machineState, requested, roleOf, type Machine } from "./model";

export function MachinePage({ parts: [name = ""] }: PageProps) {
  const machines = useMachines(), machine = machines.value?.find((m) => m.name === name);
  const state = machine && machineState(machine);
  return (
    <>
      <PageHeader title={name} above={[["Machines", "#/machines"]]} actions={machine && <MachineActions machine={machine} />}
        badges={state && <><Badge tone={state.tone}>{state.text}</Badge><CordonBadge machine={machine} /></>}>
        {machine && [addressOf(machine), roleOf(machine), state?.detail].filter(Boolean).join(" · ")}
      </PageHeader>
      <Await live={machines}>
        {() => (machine ? <Details machine={machine} /> : (
          <Empty icon={Server} title="There is no such machine"
            action={<ButtonLink href="#/machines">All machines</ButtonLink>}>
            It may have been removed.
          </Empty>
        ))}
      </Await>
    </>
  );
}

function Details({ machine }: { machine: Machine }) {
  const { name, node } = machine, admin = user.value?.admin;
  const pods = useList(kinds.pods, node ? "" : null, { fieldSelector: `spec.nodeName=${name}` });
  if (!node) return <><Troubles name={name} /><About machine={machine} /></>;
  return (
    <>
      <Troubles name={name} />
      <DrainProgress machine={machine} />
      {machine.peer?.state === "alive" && <Graphs name={name} />}
      <div class="split">
        <div class="stack">
          <Pods pods={pods} />
          {admin && <Volumes name={name} />}
          <Card title="Events" flush><Events namespace="default" about={(o) => o.kind === "Node" && o.name === name} /></Card>
        </div>
        <div class="stack">
          <About machine={machine} />
          {pods.value && <Requests node={node} pods={pods.value} />}
        </div>
      </div>
    </>
  );
}

/** The machine's problems, and what would not survive its loss. */
function Troubles({ name }: { name: string }) {
  const status = useStatus().value;
  const problems = status?.problems?.filter(({ object: o, cause }) =>
    (o?.name === name && ["Peer", "Node"].includes(o.kind)) || cause?.startsWith(`peer/${name}/`)) ?? [];
  const risks = status?.survival?.risks?.filter((risk) => risk.peer === name) ?? [];
  return (
    <>
      <ProblemCard problems={problems} />
      {risks.length > 0 && (
        <Note tone="idle" title="What depends on this machine">
          {risks.map((risk) => <p key={risk.what}><Prose text={risk.what} /></p>)}
        </Note>
      )}
    </>
  );
}

function Graphs({ name }: { name: string }) {
  return (
    <Card>
      <Await live={useUsage("", { of: "nodes", name })}>
        {(usage) => {
          const { cpu, memory, disk } = usage.nodes?.[0] ?? {};
          return (
            <div class="grid machine-graphs">
              <Chart title="CPU" metric={cpu} usage={usage} format={(n) => load(n, cpu?.capacity || 1)} limit={cpu?.capacity} />
              <Chart title="Memory" metric={memory} usage={usage} format={bytes} limit={memory?.capacity} />
              <Chart title="Disk" metric={disk} usage={usage} format={bytes} limit={disk?.capacity} />
            </div>
          );
        }}
      </Await>
    </Card>
  );
}

const codes = (texts: string[] = []) =>
  texts.length > 0 && <div class="row">{texts.map((text) => <code key={text}>{text}</code>)}</div>;

function About({ machine: { peer, node } }: { machine: Machine }) {
  const info = node?.status?.nodeInfo;
  const labels = Object.entries(node?.metadata.labels ?? {}).filter(([key]) => !key.startsWith("kubernetes.io/"));
  return (
    <Card title="About">
      {peer?.witness && <p class="soft">A witness only votes. It runs no pods and has no volumes.</p>}
      <Facts facts={[
        ["Rookery", peer?.version],
        ["Joined", <Ago key="joined" time={peer?.joined ?? node?.metadata.creationTimestamp} />],
        ["Round trip", !!peer?.roundTrip && `${(peer.roundTrip / 1e6).toFixed(1)} ms`],
        ["Reached", peer?.hidden && "through a connection that it keeps open"],
        ["System", info && `${info.osImage}, ${info.architecture}`],
        ["Kernel", info?.kernelVersion],
        ["Engine", info?.containerRuntimeVersion.replace("://", " ")],
        ["Pod network", node?.spec?.podCIDRs?.join(", ")],
        ["Labels", codes(labels.map(([key, value]) => `${key}=${value}`))],
        ["Taints", codes(node?.spec?.taints?.map(({ key, value, effect }) => `${key}${value ? `=${value}` : ""}:${effect}`))],
      ]} />
    </Card>
  );
}

function Requests({ node, pods }: { node: kinds.Node; pods: kinds.Pod[] }) {
  return (
    <Card title="Requested by pods">
      {([["CPU", "cpu", cores], ["Memory", "memory", bytes]] as const).map(([title, resource, format]) => {
        const value = requested(pods, resource), max = quantity(node.status?.allocatable?.[resource]) ?? 0;
        const text = `${format(value)} of ${format(max)}`;
        return (
          <div key={title} class="machine-use">
            <div class="row apart"><span class="soft">{title}</span><span class="number">{text}</span></div>
            <Meter label={`${title} requested`} value={value} max={max} text={text} />
          </div>
        );
      })}
    </Card>
  );
}
