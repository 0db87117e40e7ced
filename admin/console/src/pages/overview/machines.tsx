// A card for each machine, with its use, its pods and its volumes.

import { Copy, Database, Server, Vote } from "lucide-preact";
import type { ComponentChildren } from "preact";
import * as kinds from "../../api/kinds";
import { useUsage, useVolumes, type Metric, type Peer, type Series, type Status, type Volume } from "../../api/site";
import { useList } from "../../api/watch";
import { bytes, byText, count, groupBy } from "../../model/format";
import { linkTo } from "../../model/links";
import { isFinished, podState, type State, type Tone } from "../../model/pods";
import { Ago, Badge, Meter, StateMark } from "../../ui/marks";
import { isCordoned, machineState } from "../machines/model";

/** A card draws so many pods and volumes. Those in trouble come first. */
const mostPods = 90, mostVolumes = 4;

export function MachineCards({ status }: { status: Status }) {
  const nodes = useList(kinds.nodes, "").value, pods = useList(kinds.pods, "").value;
  const usage = useUsage("", { of: "nodes", since: "5m" }).value, volumes = useVolumes("").value ?? [];
  const podsOn = pods && groupBy(pods.filter((pod) => !isFinished(pod)), (pod) => pod.spec?.nodeName);
  return (
    <section class="glance-cards" aria-label="Machines">
      {status.peers.map((peer) => (
        <article key={peer.name} class="card glance-card" aria-label={peer.name}>
          <Title peer={peer} node={nodes?.find((node) => node.metadata.name === peer.name)} />
          {peer.witness ? <p class="soft">A witness only votes. It runs no pods and holds no volumes.</p> : (
            <>
              <Use series={peer.state === "alive" ? usage?.nodes?.find((series) => series.name === peer.name) : undefined} />
              <Pods pods={podsOn && (podsOn.get(peer.name) ?? [])} away={peer.state !== "alive"} />
              <Volumes peer={peer.name} volumes={volumes} />
            </>
          )}
        </article>
      ))}
    </section>
  );
}

function stateOf(peer: Peer, node: kinds.Node | undefined): State {
  const machine = { name: peer.name, peer, node }, state = machineState(machine);
  return state.tone === "good" && isCordoned(machine) ? { text: "Cordoned", tone: "warn" } : state;
}

function Title({ peer, node }: { peer: Peer; node: kinds.Node | undefined }) {
  const Icon = peer.witness ? Vote : Server;
  return (
    <div class="glance-title">
      <span class="glance-icon"><Icon size={18} aria-hidden /></span>
      <div>
        <div class="row">
          <h2 class="clip"><a href={linkTo({ kind: "Peer", name: peer.name })}>{peer.name}</a></h2>
          {peer.role === "leader" && <Badge tone="accent">Leader</Badge>}
        </div>
        <span class="soft small">{peer.address}</span>
      </div>
      <StateMark state={stateOf(peer, node)} />
    </div>
  );
}

function Use({ series }: { series: Series | undefined }) {
  const line = (label: string, metric: Metric | undefined, format: (now: number, capacity: number) => string) => {
    const { now = null, capacity = 0 } = metric ?? {}, text = now === null ? "–" : format(now, capacity);
    return (
      <>
        <span class="soft">{label}</span>
        <Meter label={label} value={now ?? 0} max={capacity} text={text} />
        <span class="number">{text}</span>
      </>
    );
  };
  const room = (now: number, capacity: number) => `${bytes(now)} of ${bytes(capacity)}`;
  return (
    <div class="glance-use small">
      {line("CPU", series?.cpu, (now, capacity) => `${Math.round((100 * now) / (capacity || 1))} % of ${count(capacity, "core")}`)}
      {line("Memory", series?.memory, room)}
      {line("Disk", series?.disk, room)}
    </div>
  );
}

const trouble: Record<Tone, number> = { bad: 0, warn: 1, busy: 2, good: 3, idle: 4 };

/** A square for each pod. Keyboards and screen readers get the count, and the list on the machine's page. */
function Pods({ pods, away }: { pods: kinds.Pod[] | undefined; away: boolean }) {
  const all = (pods ?? [])
    .map((pod) => ({ ...pod.metadata, state: away ? { text: "Unknown", tone: "idle" as const } : podState(pod) }))
    .sort((a, b) => trouble[a.state.tone] - trouble[b.state.tone] || byText(a.name, b.name));
  const unready = away ? 0 : all.filter(({ state }) => state.tone !== "good").length;
  return (
    <Part title={pods ? count(pods.length, "pod") : "Pods"} note={unready > 0 && `${unready} not ready`}>
      <div class="glance-pods" aria-hidden>
        {all.slice(0, mostPods).map(({ uid, namespace = "", name, state }) => (
          <a key={uid} class={state.tone} tabIndex={-1} href={linkTo({ kind: "Pod", namespace, name })}
            title={`${namespace}/${name}: ${state.text}`} />
        ))}
        {all.length > mostPods && <span class="soft small">+{all.length - mostPods}</span>}
      </div>
    </Part>
  );
}

function Volumes({ peer, volumes }: { peer: string; volumes: Volume[] }) {
  const held = volumes.filter((volume) => volume.peer === peer)
    .map((volume) => ({ volume, copy: undefined, wrong: !!volume.waits || !!volume.away }));
  const copies = volumes.flatMap((volume) => (volume.copies ?? []).filter((copy) => copy.peer === peer)
    .map((copy) => ({ volume, copy, wrong: !copy.at || !!copy.outdated || !!copy.unknown })));
  const all = [...held, ...copies].sort((a, b) => Number(b.wrong) - Number(a.wrong));
  if (all.length === 0) return null;
  return (
    <Part title={`${count(held.length, "volume")}, ${count(copies.length, "copy", "copies")}`}
      note={all.length > mostVolumes && `${all.length - mostVolumes} not shown`}>
      <ul class="plain glance-volumes small">
        {all.slice(0, mostVolumes).map(({ volume, copy, wrong }) => {
          const [namespace, name] = volume.claim?.split("/") ?? [], Icon = copy ? Copy : Database;
          return (
            <li key={volume.name}>
              <Icon size={13} aria-hidden />
              <a class="clip" href={name ? linkTo({ kind: "PersistentVolumeClaim", namespace, name }) : "#/volumes"}>
                {volume.alias ?? volume.claim ?? volume.name}
              </a>
              <span class={wrong ? "warn toned" : "soft"} title={copy?.unknown ?? volume.waits}>
                {!copy ? (volume.waits ? "waits" : volume.away ? "away" : volume.used ? bytes(volume.used) : "primary")
                  : copy.at ? <>copy, {copy.synchronous ? "in sync" : <><Ago time={copy.at} bare /> old</>}</>
                    : copy.away ? "copy, away" : copy.unknown ? "copy unknown" : "no copy yet"}
              </span>
            </li>
          );
        })}
      </ul>
    </Part>
  );
}

function Part({ title, note, children }: { title: string; note: string | false; children: ComponentChildren }) {
  return (
    <div class="glance-part">
      <div class="row apart small"><strong>{title}</strong><span class="soft">{note}</span></div>
      {children}
    </div>
  );
}
