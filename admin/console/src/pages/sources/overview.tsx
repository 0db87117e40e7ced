// How a Source is, its revisions and its settings.

import { GitCommitHorizontal, Pencil } from "lucide-preact";
import { useState } from "preact/hooks";
import { ManagedNote } from "../../editor/managed";
import { linkTo } from "../../model/links";
import { Button } from "../../ui/button";
import { Ago, Badge } from "../../ui/marks";
import { Empty, Note, Prose } from "../../ui/notes";
import { Card, Facts } from "../../ui/page";
import { CrashesLead } from "../problems/leads";
import { syncSource, useMayChange } from "./actions";
import { EditDialog } from "./edit";
import { historyOf, originOf, reasonOf, sourceState, type Entry, type Source } from "./model";
import { useAllowPorts } from "./ports";

export function Overview({ source }: { source: Source }) {
  const history = historyOf(source);
  return (
    <>
      <ManagedNote object={source} />
      <Condition source={source} />
      <div class="split">
        <Card title="Revisions" flush>
          {history.length === 0 ? <Empty icon={GitCommitHorizontal} title="No revision yet" /> : (
            <ol class="plain source-history">{history.map((entry) => <Revision key={entry.state.text} entry={entry} />)}</ol>
          )}
        </Card>
        <Settings source={source} />
      </div>
    </>
  );
}

/** What is going on or wrong, with the request that helps. */
function Condition({ source }: { source: Source }) {
  const { metadata: { namespace = "", name }, spec, status } = source;
  const { text, tone, detail = "" } = sourceState(source), reason = reasonOf(source);
  const failures = status?.failures ?? [];
  const again = reason === "Undone" || reason === "Failed" || failures.some((failure) => failure.final);
  const allowPorts = useAllowPorts(source);
  const action = useMayChange(source) && (reason === "Waiting"
    ? <Button small onClick={() => syncSource(namespace, name, { ignoreWindow: true })}>Apply now…</Button>
    : again && <Button small onClick={() => syncSource(namespace, name, { retry: true })}>Try again…</Button>);
  return (
    <>
      {tone !== "good" && <Note tone={tone} title={text} action={allowPorts ? <div class="row">{allowPorts}{action}</div> : action}>
        <Prose text={detail} /> <CrashesLead of={(reason === "Undone" || reason === "Undoing" ? status?.rejected : status?.update)?.crashed} />
      </Note>}
      {failures.slice(reason === "Failing" ? 1 : 0).map((failure) => (
        <Note key={failure.step} tone="bad"
          title={<>The step {failure.step} has failed for <Ago bare time={failure.since} /></>}>
          <Prose text={failure.message} />
        </Note>
      ))}
      {spec.hold && reason !== "Held" && <Note tone="warn" title="On hold">{spec.hold}</Note>}
    </>
  );
}

function Revision({ entry: { revision, state, verb, time } }: { entry: Entry }) {
  const { id, name, message, signer, checkpoints, warnings } = revision;
  return (
    <li class={state.tone}>
      <div class="row apart"><strong>{message ?? name}</strong><Badge tone={state.tone}>{state.text}</Badge></div>
      <p class="soft small">
        {message && <code title={id}>{name}</code>} {time && <>{verb} <Ago time={time} /></>}
        {signer && ` · signed by ${signer}`}
        {checkpoints && ` · the data of ${checkpoints.map((c) => c.namespace).join(", ")} was saved before it`}
      </p>
      {state.detail && <p class="source-detail"><Prose text={state.detail} /></p>}
      {warnings?.map((warning) => <p key={warning} class="small warn toned"><Prose text={warning} /></p>)}
    </li>
  );
}

const prunes = { Safe: "is deleted, unless it holds data", All: "is deleted, with its data", Never: "stays" };
const undos = {
  Auto: "is undone, with the volumes that nothing has served with since",
  Data: "is undone, with the data also if the old version has served meanwhile",
  Version: "is undone, without the data", Never: "stays in place",
};

function Settings({ source }: { source: Source }) {
  const { metadata: { namespace }, spec } = source;
  const editable = useMayChange(source) && !!spec.git, [editing, setEditing] = useState(false);
  const link = (kind: string, name: string) => <a key={kind + name} href={linkTo({ kind, namespace, name })}>{name}</a>;
  const variables = [
    ...(spec.variablesFrom ?? []).map(({ secret, configMap = "" }) =>
      (secret ? link("Secret", secret) : link("ConfigMap", configMap))),
    ...Object.entries(spec.variables ?? {}).map(([key, value]) => <code key={key}>{key}={value}</code>),
  ];
  return (
    <Card title="Settings" actions={editable && <Button small icon={Pencil} onClick={() => { setEditing(true); }}>Edit</Button>}>
      {editing && <EditDialog source={source} onClose={() => { setEditing(false); }} />}
      <Facts facts={[
        ["Origin", <span key="origin" class="source-origin">{originOf(source)}</span>],
        ["Path", spec.path],
        ["Asked", `every ${spec.interval?.replace(/(?<=[hm])(0[ms])+$/, "") ?? "1m"}`],
        ["Window", spec.window ?? "always"],
        ["Account", link("ServiceAccount", spec.serviceAccountName)],
        ["Login", spec.secretName && link("Secret", spec.secretName)],
        ["Signature", !!spec.keys?.length && "required"],
        ["Variables", variables.length > 0 && <div class="row">{variables}</div>],
        ["A bad update", undos[spec.undo ?? "Auto"]],
        ["What leaves", prunes[spec.prune ?? "Safe"]],
      ]} />
    </Card>
  );
}
