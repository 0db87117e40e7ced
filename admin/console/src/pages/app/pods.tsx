// The pods of an application, and the containers of a pod.

import { Box, ScrollText, SquareTerminal, Trash2 } from "lucide-preact";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { usePoll } from "../../api/poll";
import { useRights, type Rights } from "../../api/rights";
import { peersAway } from "../../api/session";
import type { Application } from "../../model/applications";
import { bytes, load, quantity } from "../../model/format";
import { linkTo } from "../../model/links";
import { podState, restarts, statusesOf, type State } from "../../model/pods";
import { Button, ButtonLink } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Ago, StateMark } from "../../ui/marks";
import { Empty } from "../../ui/notes";
import { Card } from "../../ui/page";
import { Name, Table, type Column } from "../../ui/table";
import { toast } from "../../ui/toast";
import { discard } from "./delete";
import { useVersions } from "./related";
import { containerState, stateOf } from "./states";

const isAway = (pod: kinds.Pod) => peersAway().includes(pod.spec?.nodeName ?? "");

export const hasShell = ({ may }: Rights, pod: kinds.Pod) =>
  pod.status?.phase === "Running" && !isAway(pod) && may("create", kinds.pods, { subresource: "exec", name: pod.metadata.name });

export function deletePod(pod: kinds.Pod): void {
  const { name, ownerReferences = [] } = pod.metadata;
  const scratch = (pod.spec?.volumes ?? []).filter((v) => v.emptyDir ?? v.ephemeral).map((v) => v.name);
  const next = ownerReferences.some(({ kind }) => kind === "Job")
    ? "If its Job is not finished, that counts as a failed try."
    : "A new pod takes its place.";
  confirmThen({
    title: `Delete the pod ${name}?`, action: "Delete", danger: true,
    body: `${next} Its logs and the files outside its volumes go with it${scratch.length > 0 ? `, and so does what is in ${scratch.join(", ")}` : ""}.`,
    run: async () => {
      await discard(pod);
      toast(`Deleting ${name}`);
    },
  });
}

/** A state with its reason below it. */
export function StateCell({ state }: { state: State }) {
  return <><StateMark state={state} />{state.detail && <p class="app-reason soft small">{state.detail}</p>}</>;
}

interface Measured {
  metadata: { name: string };
  containers: { name: string; usage: Partial<Record<"cpu" | "memory", string>> }[];
}

const podMetrics = kinds.kind("metrics.k8s.io/v1beta1", "PodMetrics", "pods");

/** The columns of what pods, or single containers, use now. */
export function useMetricColumns<T>(namespace: string, names: (row: T) => [pod: string, container?: string]): Column<T>[] {
  const allowed = useRights(namespace).may("list", podMetrics);
  const all = usePoll<{ items: Measured[] | null }>(allowed ? kinds.pathOf(podMetrics, namespace) : null, 15).value?.items;
  const byPod = new Map(all?.map(({ metadata, containers }) => [metadata.name, containers]));
  const column = (title: string, of: "cpu" | "memory", format: (n: number) => string): Column<T> => {
    const sum = (row: T) => {
      const [pod, container] = names(row);
      const own = byPod.get(pod)?.filter(({ name }) => !container || name === container) ?? [];
      return own.length > 0 ? own.reduce((n, { usage }) => n + (quantity(usage[of]) ?? 0), 0) : -1;
    };
    const cell = (row: T) => <span class="soft">{sum(row) < 0 ? "–" : format(sum(row))}</span>;
    return { title, numeric: true, minor: true, sort: sum, cell };
  };
  return allowed ? [column("CPU", "cpu", load), column("Memory", "memory", bytes)] : [];
}

export function Machine({ name }: { name: string | undefined }) {
  const linked = useRights("").may("list", kinds.nodes);
  if (!name) return null;
  return linked ? <a href={linkTo({ kind: "Node", name })}>{name}</a> : <>{name}</>;
}

export function Pods({ app }: { app: Application }) {
  const rights = useRights(app.namespace);
  const running = (useVersions(app).value ?? []).filter(({ pods }) => pods.length > 0);
  const revision = (pod: kinds.Pod) => running.find(({ pods }) => pods.includes(pod))?.number;
  const use = useMetricColumns<kinds.Pod>(app.namespace, (pod) => [pod.metadata.name]);
  const stopped = app.wanted === 0 && (app.kind === "DaemonSet" ? "No machine is to run one." : "It is scaled to 0.");
  return (
    <Card title="Pods" flush>
      <Table label="Pods" rows={app.pods} rowKey={(pod) => pod.metadata.uid}
        empty={<Empty icon={Box} title="No pods">{app.state.detail ?? stopped}</Empty>}
        columns={[
          {
            title: "Name", sort: (pod) => pod.metadata.name,
            cell: (pod) => <Name href={linkTo({ ...pod.metadata, kind: "Pod" })}>{pod.metadata.name}</Name>,
          },
          { title: "State", sort: (pod) => podState(pod).text, cell: (pod) => <StateCell state={stateOf(pod)} /> },
          running.length > 1 && { title: "Revision", sort: (pod) => revision(pod) ?? 0, cell: revision },
          { title: "Machine", sort: (p) => p.spec?.nodeName ?? "", cell: (p) => <Machine name={p.spec?.nodeName} /> },
          ...use,
          { title: "Restarts", numeric: true, sort: restarts, cell: restarts },
          {
            title: "Age", numeric: true, minor: true, sort: (pod) => -Date.parse(pod.metadata.creationTimestamp),
            cell: (pod) => <span class="soft"><Ago time={pod.metadata.creationTimestamp} bare /></span>,
          },
          { title: "", cell: (pod) => <PodButtons pod={pod} rights={rights} /> },
        ]} />
    </Card>
  );
}

function PodButtons({ pod, rights }: { pod: kinds.Pod; rights: Rights }) {
  const { namespace = "", name, deletionTimestamp } = pod.metadata;
  const look = { small: true, look: "quiet" } as const;
  return (
    <>
      {rights.may("get", kinds.pods, { subresource: "log", name }) && (
        <ButtonLink {...look} icon={ScrollText} label={`Logs of ${name}`} href={url`#/logs/${namespace}/${name}`}>
          Logs
        </ButtonLink>
      )}
      {hasShell(rights, pod) && (
        <ButtonLink {...look} icon={SquareTerminal} label={`Shell in ${name}`} href={url`#/shell/${namespace}/${name}`}>
          Shell
        </ButtonLink>
      )}
      {!deletionTimestamp && rights.may("delete", kinds.pods, { name }) && (
        <Button {...look} icon={Trash2} label={`Delete ${name}`} onClick={() => { deletePod(pod); }} />
      )}
    </>
  );
}

export function Containers({ pod }: { pod: kinds.Pod }) {
  const { containers = [], initContainers = [] } = pod.spec ?? {};
  const rows = [...containers, ...initContainers].map((container) => ({
    ...container, status: statusesOf(pod).find(({ name }) => name === container.name),
    role: initContainers.includes(container) && (container.restartPolicy === "Always" ? "Sidecar" : "Init container"),
  }));
  const use = useMetricColumns<{ name: string }>(pod.metadata.namespace ?? "", ({ name }) => [pod.metadata.name, name]);
  const unknown: State = { text: "Unknown", tone: "warn", detail: "Its machine does not answer." };
  return (
    <Card title="Containers" flush>
      <Table label="Containers" rows={rows} rowKey={({ name }) => name} empty={null} columns={[
        { title: "Name", cell: ({ name, role }) => <Name sub={role}>{name}</Name> },
        { title: "State", cell: ({ status }) => <StateCell state={isAway(pod) && status?.state?.running ? unknown : containerState(status)} /> },
        { title: "Image", cell: ({ image }) => <span class="app-wrap soft">{image}</span> },
        ...use,
        { title: "Restarts", numeric: true, cell: ({ status }) => status?.restartCount ?? 0 },
      ]} />
    </Card>
  );
}
