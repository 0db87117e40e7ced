// A drain: its plan, and its progress. The leader carries it out, so the tab may be closed.

import { post, read, url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { go } from "../../frame/place";
import { count } from "../../model/format";
import type { State } from "../../model/pods";
import { Button } from "../../ui/button";
import { ClaimName } from "../../ui/claim-name";
import { confirmThen } from "../../ui/confirm";
import { Ago, Badge, Meter, now } from "../../ui/marks";
import { Await, Note, Prose } from "../../ui/notes";
import { Card } from "../../ui/page";
import { Items, type Item } from "./items";
import { drainPath, useDrain, type Drain } from "./live";
import { hasDrain, isCordoned, type Machine } from "./model";
import { QuorumWarning } from "./outage";

function podFate({ outlook, why, loses, down, terminating }: Drain["pods"][number], phase: Drain["phase"]): State {
  const planned = phase === "planned";
  if (outlook === "stays") return { text: "Stays", tone: "idle", detail: why };
  if (outlook === "stuck") return { text: "Stuck", tone: "bad", detail: why };
  if (terminating) return { text: "Stopping", tone: why ? "warn" : "busy", detail: why };
  if (planned && loses) return { text: "Loses data", tone: "bad", detail: [loses, why].filter(Boolean).join("; ") };
  if (down) return { text: "Stays down", tone: "bad", detail: why };
  if (why || phase === "asked") return { text: planned ? "May wait" : "Waits", tone: "warn", detail: why };
  return { text: planned ? "Is evicted" : "Evicting", tone: "busy" };
}

function volumeFate({ outlook, why }: Drain["volumes"][number], planned: boolean): State {
  if (outlook === "leaves") return { text: planned ? "Moves" : "Moving", tone: "busy" };
  if (outlook === "stays") return { text: "Stays", tone: "warn", detail: why };
  return { text: "Cannot leave", tone: "bad", detail: why };
}

const gravity = ["bad", "warn", "busy", "good", "idle"];
const gravestFirst = (items: Item[]) => items.sort((a, b) => gravity.indexOf(a.state.tone) - gravity.indexOf(b.state.tone));

function Remaining({ report: { phase, pods, volumes, warnings } }: { report: Drain }) {
  const planned = phase === "planned";
  return (
    <>
      {phase !== "drained" && warnings?.map((text) => <Note key={text} tone="warn"><Prose text={text} /></Note>)}
      <Items title={planned ? "Pods" : "Pods still here"} items={gravestFirst(pods.map((pod) => (
        { key: pod.uid, name: `${pod.namespace}/${pod.name}`, state: podFate(pod, phase) })))} />
      <Items title={planned ? "Volumes" : "Volumes still here"} items={gravestFirst(volumes.map((volume) => (
        { key: volume.name, name: <ClaimName claim={volume.claim ?? volume.name} />, state: volumeFate(volume, planned) })))} />
    </>
  );
}

/** Shows what a drain would do, and begins it if the user agrees. */
export async function drain(name: string): Promise<void> {
  const plan = await read<Drain>(`${drainPath(name)}?plan`);
  const lose = plan.pods.filter((pod) => pod.loses).map((pod) => pod.uid);
  confirmThen({
    title: `Drain ${name}?`,
    action: "Drain",
    typed: lose.length > 0 ? name : undefined,
    body: (
      <>
        <p>
          This cordons {name} and evicts its pods, as their disruption budgets allow. Each stops here, and is replaced
          on another machine if it can run there. Replicated volumes move with all their data.
        </p>
        {plan.pods.length + plan.volumes.length === 0 && <p class="soft">It has no pods and no volumes now.</p>}
        <QuorumWarning name={name} />
        <Remaining report={plan} />
      </>
    ),
    async run() {
      await post(drainPath(name), { lose });
      go(url`#/machine/${name}`);
    },
  });
}

const phases: Record<Drain["phase"], State> = {
  planned: { text: "Cordoned", tone: "warn" },
  asked: { text: "Draining", tone: "busy" },
  draining: { text: "Draining", tone: "busy" },
  blocked: { text: "Drain blocked", tone: "bad" },
  drained: { text: "Drained", tone: "warn" },
};

/** A leader takes a request up at once, or after an election. In milliseconds. */
const leaderPatience = 30_000;

const stalls = ({ phase, since = "" }: Drain) => phase === "asked" && now.value - Date.parse(since) > leaderPatience;

/** Says that a machine is cordoned, and how far its drain is. */
export function CordonBadge({ machine }: { machine: Machine }) {
  const report = useDrain(machine).value;
  const { text, tone } = phases[report && stalls(report) ? "blocked" : report?.phase ?? "planned"];
  return isCordoned(machine) ? <Badge tone={tone}>{text}</Badge> : null;
}

export function DrainProgress({ machine }: { machine: Machine }) {
  const live = useDrain(machine), { name } = machine;
  const may = useRights("").may("patch", kinds.nodes, { name });
  if (!hasDrain(machine)) return null;
  const again = may && live.value?.pods.some((pod) => pod.outlook === "stuck");
  return (
    <Card title="Drain" actions={again && <Button small onClick={() => drain(name)}>Drain again…</Button>}>
      <QuorumWarning name={name} />
      <Await live={live}>{(report) => <><Summary name={name} report={report} /><Remaining report={report} /></>}</Await>
    </Card>
  );
}

function Summary({ name, report }: { name: string; report: Drain }) {
  const { phase, since, gone, pods, volumes } = report;
  if (phase === "drained") {
    return (
      <Note tone="good" title={`${name} is drained`}>
        Uncordon it when it is to take pods again.
        {volumes.length > 0 && " The volumes below are still on its disk."}
      </Note>
    );
  }
  if (phase === "blocked") {
    return <Note tone="bad" title="The drain is not complete">Nothing more can leave {name} by itself.</Note>;
  }
  if (stalls(report)) return <Note tone="warn" title="No leader has taken up the drain">There may be no quorum.</Note>;
  const all = gone + pods.filter((pod) => pod.outlook === "leaves").length;
  const moving = volumes.filter((volume) => volume.outlook === "leaves").length;
  const text = `${gone} of ${count(all, "pod")} gone${moving > 0 ? `, ${count(moving, "volume")} to move` : ""}`;
  return (
    <div class="stack tight">
      <div class="row apart"><strong>{text}</strong><span class="soft small">began <Ago time={since} /></span></div>
      <Meter label="Progress of the drain" value={gone} max={all + moving} text={text} tone="busy" />
      <p class="soft small">It goes on if you close this page. Uncordon the machine to end it.</p>
    </div>
  );
}
