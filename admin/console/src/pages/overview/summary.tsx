// The top of the overview: whether everything would survive the loss of a machine, and four numbers.

import { CircleCheck, ShieldAlert, ShieldCheck, TriangleAlert } from "lucide-preact";
import { user } from "../../api/session";
import { useVolumes, type Problem, type Status, type Survival } from "../../api/site";
import { namespace } from "../../frame/place";
import type { Application } from "../../model/applications";
import { count } from "../../model/format";
import type { Tone } from "../../model/pods";
import { noProblems, Sentence, scopeOf } from "../problems/list";

interface Props {
  status: Status | undefined;
  problems: Problem[] | undefined;
  applications: Application[] | undefined;
}

export function Summary({ status, problems, applications }: Props) {
  const volumes = useVolumes(namespace.value).value;
  const own = volumes === undefined ? undefined
    : (volumes ?? []).filter((v) => !namespace.value || v.claim?.startsWith(`${namespace.value}/`));
  const copied = own?.filter((v) => v.copies?.some((copy) => copy.at && !copy.outdated && !copy.unknown));
  const active = applications?.filter((app) => app.state.tone !== "idle");
  const healthy = active?.filter((app) => app.state.tone === "good");
  const alive = status?.peers.filter((peer) => peer.state === "alive");
  const expected = status?.peers.filter((peer) => peer.state === "alive" || !peer.off);
  const tone = problems?.some((p) => p.severity === "critical") ? "bad" : problems?.length ? "warn" : "good";
  const stories = status?.problems?.flatMap(({ story }) => story ?? []) ?? [];
  return (
    <section class="card summary" aria-label="Summary">
      {stories.length > 0 ? <Stories stories={stories} tone={tone} />
        : status?.survival && (tone !== "bad" || !status.survival.survives) // no green shield above what is broken
          ? <Verdict status={status} survival={status.survival} /> : <Health problems={problems} tone={tone} />}
      <div class="summary-numbers">
        {status && <Share href="#/machines" label="Machines" some={alive} all={expected} are="online" short="bad" />}
        <Share href="#/apps" label="Applications" some={healthy} all={active} are="healthy" short="warn" />
        <Share href="#/volumes" label="Volumes" some={copied} all={own} are="have a copy" short="warn" />
        <Figure href="#/problems" label="Problems" tone={problems && tone} value={problems?.length}
          text={problems?.length ? "to look at" : user.value?.admin ? "right now" : "that you can see"} />
      </div>
    </section>
  );
}

function Stories({ stories, tone }: { stories: string[]; tone: Tone }) {
  return (
    <div class={`verdict ${tone === "bad" ? tone : "warn"}`}>
      <span class="verdict-icon"><TriangleAlert size={24} aria-hidden /></span>
      <div>{stories.map((story) => <h2 key={story}>{story}</h2>)}</div>
    </div>
  );
}

/** So many risks are listed before the rest is folded. */
const mostRisks = 3;

function Verdict({ survival, status: { quorum, remarks } }: { survival: Survival; status: Status }) {
  const { survives, summary } = survival, risks = survival.risks?.filter((risk) => risk.what !== summary) ?? [];
  const Icon = survives ? ShieldCheck : ShieldAlert;
  const list = (some: typeof risks) => (
    <ul class="plain soft">{some.map(({ what, object }) => <li key={what}><Sentence text={what} about={object} /></li>)}</ul>
  );
  return (
    <div class={`verdict ${survives ? "good" : quorum ? "warn" : "bad"}`}>
      <span class="verdict-icon"><Icon size={24} aria-hidden /></span>
      <div>
        {remarks?.map(({ ends, what }) => ends && <p key={ends}>{what}</p>)}
        <h2>{summary}</h2>
        {risks.length > 0 && list(risks.slice(0, mostRisks))}
        {risks.length > mostRisks && <details><summary>{risks.length - mostRisks} more</summary>{list(risks.slice(mostRisks))}</details>}
      </div>
    </div>
  );
}

function Health({ problems, tone }: { problems: Problem[] | undefined; tone: Tone }) {
  if (!problems) return <div class="verdict idle"><span class="verdict-icon" /></div>;
  const { title, caveat, good } = problems.length > 0
    ? { title: count(problems.length, "problem") + scopeOf(namespace.value), caveat: undefined, good: false }
    : noProblems(namespace.value);
  const Icon = good ? CircleCheck : TriangleAlert;
  return (
    <div class={`verdict ${tone === "good" && !good ? "warn" : tone}`}>
      <span class="verdict-icon"><Icon size={24} aria-hidden /></span>
      <div><h2>{title}.</h2>{caveat && <p class="soft">{caveat}</p>}</div>
    </div>
  );
}

interface Linked {
  href: string;
  label: string;
}

/** How many of all are as they should be; `short` is its tone if some are not. */
function Share({ some, all, are, short, ...linked }: Linked & { some?: unknown[]; all?: unknown[]; are: string; short: Tone }) {
  if (!some || !all?.length) return <Figure {...linked} value={all?.length} text={all ? "so far" : ""} />;
  return <Figure {...linked} value={some.length} text={`of ${all.length} ${are}`} tone={some.length < all.length ? short : "good"} />;
}

function Figure({ href, label, value, text, tone = "idle" }: Linked & { value: number | undefined; text: string; tone?: Tone }) {
  return (
    <a href={href}>
      <span class={`state ${tone === "good" || tone === "idle" ? `${tone} soft` : tone}`}>{label}</span>
      <span class="soft"><strong class="number">{value ?? "–"}</strong> {value !== undefined && text}</span>
    </a>
  );
}
