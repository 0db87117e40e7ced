import { CircleAlert, Info, TriangleAlert } from "lucide-preact";
import { peersAway, user } from "../../api/session";
import type { Problem, Reference } from "../../api/site";
import { linkTo } from "../../model/links";
import { byCause, causeOf, severityOf, tones } from "../../model/problems";
import { useAlias } from "../../ui/claim-name";
import { lazy } from "../../ui/lazy";
import { Ago, Badge } from "../../ui/marks";
import { Prose } from "../../ui/notes";
import { Card } from "../../ui/page";
import { Cure } from "./cures";
import { Leads } from "./leads";
import "./problems.css";

const LastCrash = lazy(async () => (await import("../app/crashes")).LastCrash);

const icons = { critical: CircleAlert, warning: TriangleAlert, remark: Info };

/** Problems with their objects and cures, the gravest first. For a flush Card. `stories`: a failed machine has its story. */
export function ProblemList({ problems, stories }: { problems: readonly Problem[]; stories?: boolean }) {
  return (
    <ul class="plain">
      {byCause(problems).map((problem) =>
        <Item key={problem.id ?? problem.what} problem={problem} stories={!!stories} follows={!!causeOf(problem, problems)} />)}
    </ul>
  );
}

/** For the page of what they are about. Without problems there is no card. */
export const ProblemCard = ({ problems }: { problems: readonly Problem[] }) =>
  problems.length > 0 && <Card title="Problems" flush><ProblemList stories problems={problems} /></Card>;

function Item({ problem, stories, follows }: { problem: Problem; stories: boolean; follows: boolean }) {
  const severity = severityOf(problem), Icon = icons[severity];
  const failing = problem.see === "logs" && !problem.ended && problem.object;
  const hasButtons = failing && problem.service; // for each command of its advice
  return (
    <li class={`problem ${tones[severity]}${follows ? " problem-follows" : ""}`}>
      <span class="problem-icon"><Icon size={16} aria-hidden /></span>
      <div class="problem-text">
        <div class="row small">
          <Badge tone={tones[severity]}>{severity}</Badge>
          <ObjectLink object={problem.object} called={calledBy(problem)} />
          {follows && <span class="soft">as a result</span>}
          {problem.since && <span class="soft">for <Ago time={problem.since} bare /></span>}
        </div>
        <p class="problem-what"><Prose text={problem.what} /></p>
        {stories && problem.story && <p>{problem.story}</p>}
        {failing && stories && <LastCrash of={failing} />}
        {hasButtons && <p class="soft">What to do: read its log, and correct its command, settings or health check in the Compose file.</p>}
        {problem.do && !hasButtons && <p class="soft">What to do: <Prose text={problem.do} /></p>}
      </div>
      <div class="row problem-actions"><Leads problem={problem} /><Cure problem={problem} /></div>
    </li>
  );
}

/** Where problems were looked for, as the end of a sentence. Those of machines only an administrator sees. */
export const scopeOf = (namespace: string) => (namespace ? ` in ${namespace}` : user.value?.admin ? "" : " in any namespace");

/** What to say if no problem was found. Only an administrator sees all problems, but everybody knows which machines are away. */
export function noProblems(namespace: string): { title: string; caveat?: string; good: boolean } {
  if (user.value?.admin) return { title: `Nothing is wrong${scopeOf(namespace)}`, good: true };
  const away = peersAway(), caveat = "Only an administrator sees the problems of machines, backups and failovers.";
  return away.length > 0
    ? { title: `No answer from ${away.join(", ")}`, caveat, good: false }
    : { title: `No problem that you can see${scopeOf(namespace)}`, caveat, good: true };
}

const kindNames: Record<string, string> = { Peer: "Machine", PersistentVolumeClaim: "Volume" };

/** NAME or NAMESPACE/NAME, as the text of a problem has it. */
function useName({ kind, namespace = "", name }: Reference = { kind: "", name: "" }): string {
  const alias = useAlias(kind === "PersistentVolumeClaim" ? namespace : "");
  return namespace ? `${namespace}/${alias(name)}` : name;
}

/** The object of a Compose project's problem, as its files have it; undefined if they have no name for it. */
export function calledBy({ project, service, folder, object }: Problem): string | undefined {
  if (!project) return undefined;
  if (service) return `Service ${project}/${service}`;
  if (folder) return `Folder ${project}/${folder}`;
  return ["Checkpoint", "VolumeSnapshot"].includes(object?.kind ?? "") ? `Restore point of ${project}` : undefined;
}

export function ObjectLink({ object, called }: { object: Reference | undefined; called?: string }) {
  const name = useName(object);
  if (!object) return null;
  const text = called ?? `${kindNames[object.kind] ?? object.kind} ${name}`, href = linkTo(object);
  return href ? <a class="clip" href={href}>{text}</a> : <span class="clip soft">{text}</span>;
}

/** A sentence in which the name of its object is a link. If it does not name that, the link follows it. */
export function Sentence({ text, about }: { text: string; about: Reference | undefined }) {
  const name = useName(about), href = about && linkTo(about);
  const at = about?.namespace ? text.indexOf(` ${name} `) + 1 : 0;
  if (!href || !at) return <><Prose text={text} /> <ObjectLink object={about} /></>;
  return <><Prose text={text.slice(0, at)} /><a href={href}>{name}</a><Prose text={text.slice(at + name.length)} /></>;
}
