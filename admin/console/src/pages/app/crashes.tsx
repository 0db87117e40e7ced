// The containers of an application that have crashed, with their last lines.

import { ScrollText } from "lucide-preact";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { usePoll } from "../../api/poll";
import { useRights } from "../../api/rights";
import type { Reference } from "../../api/site";
import { count, moment } from "../../model/format";
import { Button } from "../../ui/button";
import { openDialog } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { Ago } from "../../ui/marks";
import { Await, Note } from "../../ui/notes";
import { Card, Facts } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { isPart, isService, type Subject } from "./family";
import { StateCell } from "./pods";

/** As in package admin/adminapi. */
interface Crash {
  id: string;
  peer: string;
  pod: string;
  container: string;
  image: string;
  reason: string;
  time: string;
  exitCode: number;
  count: number;
  message?: string;
  log?: string;
  logError?: string;
}

/** Without a query it asks for nothing. */
function useCrashes({ namespace = "" }: { namespace?: string }, query: Record<string, string> | undefined, seconds: number) {
  const path = url`/rookery/v1/namespaces/${namespace}/crashes?` + String(new URLSearchParams(query));
  return usePoll<{ items: Crash[] | null }>(useRights(namespace).may("list", kinds.pods) && query ? path : null, seconds);
}

const reasons: Partial<Record<string, string>> = {
  OOMKilled: "Out of memory", Unhealthy: "Failed its health check", StartError: "Could not start",
};

const reasonOf = ({ reason, exitCode }: Crash) => reasons[reason] ?? `Exit code ${exitCode}`;

export function Crashes({ app }: { app: Subject }) {
  const { kind, name } = app.owner ?? app;
  const logs = useRights(app.namespace).may("get", kinds.pods, { subresource: "log" });
  const all = useCrashes(app, { name: `${kind}/${name}` }, 10).value?.items ?? [];
  const own = all.filter((crash) => !app.owner || isPart(app, { kind: "Pod", name: crash.pod }));
  if (own.length === 0) return null;
  const show = (crash: Crash) => { openDialog((close) => <LastLines app={app} crash={crash} close={close} />); };
  return (
    <Card title="Recent crashes" flush>
      <Table label="Recent crashes" rows={own.slice(0, 4)} rowKey={({ id }) => id} empty={null} columns={[
        { title: "Container", cell: ({ container, pod }) => <Name sub={!isService(app) && pod}>{container}</Name> },
        { title: "Reason", cell: (c) => <StateCell state={{ text: reasonOf(c), tone: "bad", detail: c.message }} /> },
        { title: "When", numeric: true, cell: ({ time }) => <Ago time={time} /> },
        logs && { title: "", cell: (c) => <Button small icon={ScrollText} onClick={() => show(c)}>Last lines</Button> },
      ]} />
    </Card>
  );
}

// eslint-disable-next-line no-control-regex -- a terminal's colours begin with ESC
const withoutColours = (text: string) => text.replace(/\u001b\[[\d;]*m/g, "");

const shownLines = 6;

/** The last lines of a workload's newest crash, if it has one and the user may read logs. */
export function LastCrash({ of }: { of: Reference }) {
  const logs = useRights(of.namespace ?? "").may("get", kinds.pods, { subresource: "log" });
  const newest = useCrashes(of, logs ? { name: `${of.kind}/${of.name}` } : undefined, 60).value?.items?.[0];
  const log = useCrashes(of, newest && { name: newest.id, logs: "true" }, 3600).value?.items?.[0]?.log;
  if (!newest || !log) return null;
  return (
    <>
      <p class="soft small">Its last lines, <Ago time={newest.time} />:</p>
      <pre class="problem-lines">{withoutColours(log).trimEnd().split("\n").slice(-shownLines).join("\n")}</pre>
    </>
  );
}

function LastLines({ app, crash, close }: { app: Subject; crash: Crash; close: () => void }) {
  const live = useCrashes(app, { name: crash.id, logs: "true" }, 3600);
  const forgotten = { logError: "Its machine no longer has this crash, or does not answer." };
  const lines = ({ log, logError }: Partial<Crash> = forgotten) => {
    if (logError) return <Note tone="warn" title="The log cannot be read">{logError}</Note>;
    if (!log) return <p class="soft">It wrote nothing.</p>;
    return <div class="app-lines" tabIndex={0} role="group" aria-label="Last lines"><pre>{withoutColours(log)}</pre></div>;
  };
  return (
    <Dialog wide title={`Crash of ${crash.container}`} onClose={close}>
      <Facts facts={[
        ["Reason", reasonOf(crash)], ["Message", crash.message], ["When", moment(crash.time)], ["Pod", !isService(app) && crash.pod],
        ["Image", crash.image], ["Machine", `${crash.peer}, where it has crashed ${count(crash.count, "time")}`],
      ]} />
      <Await live={live}>{({ items }) => lines(items?.[0])}</Await>
    </Dialog>
  );
}
