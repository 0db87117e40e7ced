// An update under way: its steps, and the verbs of `rookery rollout`.

import { Check, Flag, Pause, Play, RotateCw, SkipForward, Square } from "lucide-preact";
import { post, url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { usePoll } from "../../api/poll";
import { useRights } from "../../api/rights";
import type { Application } from "../../model/applications";
import { count, duration } from "../../model/format";
import { isReady, type Tone } from "../../model/pods";
import { Button } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Ago, Badge, Meter } from "../../ui/marks";
import { Note, Prose } from "../../ui/notes";
import { Card } from "../../ui/page";
import { toast } from "../../ui/toast";
import { imagesOf } from "./history";
import { useMay, useVersions } from "./related";
import { tabOf } from "./tabs";

/** As package peer/routes/consoleapi answers it. */
interface Rollout {
  strategy: "rolling" | "canary" | "blue-green";
  steps: { percent: number; seconds: number }[];
  paused: boolean;
  actions: string[];
  attempt?: Attempt;
}

interface Attempt {
  state: keyof typeof states;
  description: string;
  step: number;
  weight: number;
  ends?: string;
  reason?: string;
  revision: number;
  stableRevision: number;
}

const states = {
  waiting: ["Waits for its pods", "busy"], running: ["Under way", "busy"], paused: ["Paused", "warn"],
  passed: ["Passed", "good"], "taken-back": ["Rolled back", "bad"],
} satisfies Record<string, [string, Tone]>;

const titles = { rolling: "Rolling update", canary: "Canary update", "blue-green": "Blue/green update" };

const routeOf = ({ namespace, name }: Application, verb: string) =>
  url`/rookery/v1/namespaces/${namespace}/deployments/${name}/${verb}`;

const sentence = (text: string) => text.replace(/^./, (first) => first.toUpperCase());

export function Update({ app }: { app: Application }) {
  const { object, children } = app;
  const steered = object.kind === "Deployment" &&
    (!!object.spec?.paused || children.some((set) => set.metadata.annotations?.["rookery.io/rollout"]));
  const { value: rollout, failure } = usePoll<Rollout>(steered ? routeOf(app, "update") : null, 2);
  if (rollout?.attempt) return <Steered app={app} rollout={rollout} attempt={rollout.attempt} />;
  if (rollout?.paused) {
    return (
      <Note tone="warn" title="Updates are paused" action={<Verbs app={app} rollout={rollout} />}>
        A change of the settings reaches the pods when you resume.
      </Note>
    );
  }
  return (
    <>
      {!!failure?.code && <Note tone="warn" title="The update's steps cannot be read">{failure.message}</Note>}
      <Rolling app={app} />
    </>
  );
}

/** It shows for as long as pods of an older version are there. */
function Rolling({ app }: { app: Application }) {
  const [newest, ...older] = useVersions(app).value ?? [];
  const old = older.flatMap(({ pods }) => pods).length;
  if (!newest || old === 0 || app.wanted === 0) return null;
  const ready = Math.min(app.wanted, newest.pods.filter(isReady).length);
  return (
    <Card title={`Update to revision ${newest.number}`} actions={<a href={tabOf(app, "versions")}>What changes</a>}>
      <div class="stack tight">
        <div class="row apart">
          <span>{newest.summary}</span>
          <span class="soft">{ready} of {count(app.wanted, "new pod")} ready, {old} old</span>
        </div>
        <Meter label="New pods that are ready" tone="busy" value={ready} max={app.wanted} />
      </div>
    </Card>
  );
}

function Steered({ app, rollout, attempt }: { app: Application; rollout: Rollout; attempt: Attempt }) {
  const [text, tone] = states[attempt.state], back = attempt.state === "taken-back";
  const split = rollout.strategy !== "rolling";
  const change = useVersions(app).value?.find(({ number }) => number === attempt.revision)?.summary;
  const said = back ? attempt.reason : rollout.strategy === "canary" ? change : undefined; // its steps say the rest
  const switched = rollout.strategy === "blue-green" && attempt.state === "running" && attempt.ends && (
    <>The new version has all new connections. The old pods go <Ago time={attempt.ends} />, or when you promote.</>
  );
  const weight = back ? 0 : attempt.weight;
  return (
    <Card title={titles[rollout.strategy]} class={`app-update ${tone}`} actions={<Verbs app={app} rollout={rollout} />}>
      <div class="row">
        <Badge tone={tone}>{switched ? "Switched" : text}</Badge>
        <span>{switched || <Prose text={sentence(said ?? attempt.description)} />}</span>
      </div>
      {rollout.strategy === "canary" && !back && <Steps steps={rollout.steps} attempt={attempt} />}
      <div class="grid">
        <Side app={app} title="Stable" revision={attempt.stableRevision} share={split ? 100 - weight : undefined} />
        <Side app={app} title="New" revision={attempt.revision} share={split ? weight : undefined} />
      </div>
    </Card>
  );
}

function Steps({ steps, attempt }: { steps: Rollout["steps"]; attempt: Attempt }) {
  const at = attempt.state === "passed" ? steps.length : attempt.step;
  const lasts = (seconds: number, i: number) => {
    if (i === at && attempt.ends) return <>ends <Ago time={attempt.ends} /></>;
    return seconds > 0 ? `for ${duration(seconds)}` : "until promoted";
  };
  const mark = (i: number) => {
    if (i < at) return <Check size={14} role="img" aria-label="Done" />;
    return i < steps.length ? i + 1 : <Flag size={14} aria-hidden />;
  };
  const all = [
    ...steps.map(({ percent, seconds }, i) => ({ title: `${percent} %`, more: lasts(seconds, i) })),
    { title: "All pods", more: "are replaced" },
  ];
  return (
    <ol class="app-steps plain" aria-label="Steps">
      {all.map(({ title, more }, i) => (
        <li key={i} class={i < at ? "good" : i === at ? "busy" : "idle"} aria-current={i === at ? "step" : undefined}>
          <span class="app-step">{mark(i)}</span>
          <div class="name"><strong>{title}</strong><span class="soft small">{more}</span></div>
        </li>
      ))}
    </ol>
  );
}

/** One of the two versions, with its share of the new connections. */
function Side({ app, title, revision, share }: { app: Application; title: string; revision: number; share?: number }) {
  const version = useVersions(app).value?.find(({ number }) => number === revision);
  if (!version) return null;
  const { pods, template } = version;
  return (
    <div class="app-side stack tight">
      <div class="row apart">
        <a href={tabOf(app, "versions", revision)}>{title}: revision {revision}</a>
        {share !== undefined && <span><strong>{share} %</strong> <span class="soft">of new connections</span></span>}
      </div>
      {share !== undefined && <Meter label={`${title} version's share`} tone="accent" value={share} max={100} />}
      <div class="row apart soft small">
        <span class="clip">{imagesOf(template).join(", ")}</span>
        <span>{pods.length > 0 ? `${pods.filter(isReady).length} of ${count(pods.length, "pod")} ready` : "No pods"}</span>
      </div>
    </div>
  );
}

const verbs = [
  { verb: "pause", label: "Pause", icon: Pause }, { verb: "resume", label: "Resume", icon: Play },
  { verb: "abort", label: "Abort", icon: Square }, { verb: "retry", label: "Retry", icon: RotateCw },
  { verb: "promote", label: "Promote", icon: SkipForward },
];

function Verbs({ app, rollout: { actions, attempt } }: { app: Application; rollout: Rollout }) {
  const may = useMay(app), steers = useRights(app.namespace).may("update", kinds.replicaSets);
  if (!(attempt ? steers : may("patch"))) return null;
  const send = async (verb: string) => {
    const seen = attempt && { revision: attempt.revision, step: attempt.step }; // so two people promote one step
    toast(sentence((await post<{ done: string }>(routeOf(app, verb), seen)).done));
  };
  const over = attempt?.state === "taken-back" || attempt?.state === "passed"; // no step is left to pause
  const offered = verbs.filter(({ verb }) => actions.includes(verb) && !(verb === "pause" && over));
  const abort = () => {
    confirmThen({
      title: `Abort the update of ${app.name}?`, action: "Abort", danger: true, run: () => send("abort"),
      body: "The stable version gets all new connections. The Deployment keeps its new settings, so you can retry.",
    });
  };
  return (
    <>
      {offered.map(({ verb, label, icon }) => (
        <Button key={verb} icon={icon} look={verb === "promote" ? "primary" : undefined}
          onClick={verb === "abort" ? abort : () => send(verb)}>{label}</Button>
      ))}
    </>
  );
}
