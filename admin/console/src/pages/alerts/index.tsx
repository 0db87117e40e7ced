// Who is told of problems, and whether that works.

import { BellOff, FileCog, Lock, Pencil, Plus, Send, Trash2 } from "lucide-preact";
import { useState } from "preact/hooks";
import { post } from "../../api/client";
import * as kinds from "../../api/kinds";
import { usePoll } from "../../api/poll";
import { user } from "../../api/session";
import type { Problem } from "../../api/site";
import { useObject } from "../../api/watch";
import { ManagedNote } from "../../editor/managed";
import { count, duration } from "../../model/format";
import type { State } from "../../model/pods";
import { Button, ButtonLink } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Ago, StateMark } from "../../ui/marks";
import { Await, Empty, Note, Prose } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { ReceiverDialog } from "./add";
import type { Draft, Kind } from "./settings";
import { name, namespace, removeReceiver } from "./store";

/** The types follow those of package alert. The heartbeat is an outlet without a name. */
interface Outlet {
  name?: string;
  kind: Kind;
  host: string;
  severity?: Draft["severity"];
  /** In nanoseconds. */
  interval?: number;
  via?: string;
  waiting: number;
  lastSent?: string;
  error?: string;
}

interface Status {
  peer: string;
  sender?: string;
  site: string;
  source?: string;
  receivers: Outlet[];
  heartbeat?: Outlet;
  problems?: Problem[];
}

type Result = Pick<Outlet, "name" | "kind" | "via" | "error">;

export function Alerts() {
  if (user.value?.admin) return <Administered />;
  return (
    <>
      <PageHeader title="Alerts" />
      <Empty icon={Lock} title="Your role does not allow this">Alerts are for administrators.</Empty>
    </>
  );
}

function Administered() {
  const live = usePoll<Status>("/rookery/v1/alerts", 3), status = live.value;
  const settings = useObject(kinds.configMaps, namespace, name).value;
  const [form, setForm] = useState<Partial<Draft>>(), [results, setResults] = useState<Result[]>([]);
  const test = async () => {
    setResults([]);
    setResults(await post<Result[]>("/rookery/v1/alerts/test"));
  };
  const add = <Button look="primary" icon={Plus} onClick={() => { setForm({}); }}>Add a receiver</Button>;
  // Settings that cannot be read are not in force, and need editing most.
  const actions = (
    <>
      {settings && <ButtonLink icon={FileCog} href={`#/config/${namespace}/ConfigMap/${name}`}>Edit the settings</ButtonLink>}
      {status?.source && <><Button icon={Send} onClick={test}>Send a test</Button>{add}</>}
    </>
  );
  return (
    <>
      <PageHeader title="Alerts" actions={actions}>{status?.source && summary(status)}</PageHeader>
      {settings && <ManagedNote object={settings} />}
      {status?.problems?.map((problem) => (
        <Note key={problem.id} tone={problem.severity === "remark" ? "idle" : "warn"} title={<Prose text={problem.what} />}>
          <Prose text={problem.do} />
        </Note>
      ))}
      {results.length > 0 && <Results results={results} dismiss={() => { setResults([]); }} />}
      <Card flush>
        <Await live={live}>
          {({ receivers, heartbeat, source }) => (source
            ? <Outlets outlets={receivers.concat(heartbeat ?? [])} editable={!!settings} edit={setForm} /> : (
            <Empty icon={BellOff} title="Nobody is told of problems" action={add}>
              Rookery can send a message to a phone, a chat, a webhook or a mailbox when a problem begins, gets worse
              and ends, also without quorum.
            </Empty>
          ))}
        </Await>
      </Card>
      {form && (
        <ReceiverDialog start={form} site={status?.site ?? ""} replacesFile={!!status?.source && settings === null}
          onClose={() => { setForm(undefined); }} />
      )}
    </>
  );
}

function summary({ peer, sender, site, source = "" }: Status): string {
  const who = !sender ? "No peer sends yet"
    : sender === peer ? `${sender} sends` : `${sender} should send, but does not answer,`;
  return `${who} for the site “${site}”. The settings are in ${source}.`;
}

function Results({ results, dismiss }: { results: Result[]; dismiss: () => void }) {
  const failed = results.filter((result) => result.error).length;
  return (
    <Note tone={failed ? "bad" : "good"}
      title={failed ? `The test has failed for ${failed} of ${results.length}` : "The test was delivered"}
      action={<Button small onClick={dismiss}>Dismiss</Button>}>
      {results.map(({ name, kind, via = "", error }) => `${name ?? kind}: ${error ?? `sent from ${via}`}`).join("\n")}
    </Note>
  );
}

function deliveryOf({ error, waiting, lastSent }: Outlet): State {
  if (error) return { text: "Failing", tone: "bad", detail: error };
  if (waiting > 0) return { text: "Sending", tone: "busy" };
  return lastSent ? { text: "Delivered", tone: "good" } : { text: "Nothing to send", tone: "idle" };
}

function Outlets({ outlets, editable, edit }: { outlets: Outlet[]; editable: boolean; edit: (start: Partial<Draft>) => void }) {
  const titleOf = (outlet: Outlet) => outlet.name ?? "Heartbeat";
  const ask = (outlet: Outlet) => {
    confirmThen({
      title: `Remove ${titleOf(outlet)}?`, action: "Remove", danger: true, run: () => removeReceiver(outlet.name),
      body: "Nothing is sent there any more, and its credentials are deleted." +
        (outlets.length === 1 ? " It is the last one, so the settings are deleted too." : ""),
    });
  };
  return (
    <Table label="Receivers" rows={outlets} rowKey={titleOf} empty={null} columns={[
      { title: "Receiver", cell: (o) => <Name sub={[o.kind, o.host].filter(Boolean).join(" · ")}>{titleOf(o)}</Name> },
      {
        title: "Is told",
        cell: (o) => (o.interval ? `every ${duration(o.interval / 1e9)}`
          : o.severity === "critical" ? "of critical problems" : "of all problems"),
      },
      { title: "Delivery", cell: (o) =>
        <><StateMark state={deliveryOf(o)} />{o.error && <p class="soft small">{o.error}</p>}</> },
      { title: "Waiting", cell: (o) => (o.waiting > 0 ? count(o.waiting, "event") : <span class="soft">–</span>) },
      { title: "Last sent", cell: (o) =>
        (o.lastSent ? <><Ago time={o.lastSent} />{o.via && ` from ${o.via}`}</> : <span class="soft">–</span>) },
      editable && { title: "", cell: (o) => (
        <div class="row">
          <Button small look="quiet" icon={Pencil} label={`Edit ${titleOf(o)}`}
            onClick={() => { edit({ editing: true, kind: o.kind, name: o.name ?? "", severity: o.severity ?? "warning" }); }} />
          <Button small look="quiet" icon={Trash2} label={`Remove ${titleOf(o)}`} onClick={() => { ask(o); }} />
        </div>
      ) },
    ]} />
  );
}
