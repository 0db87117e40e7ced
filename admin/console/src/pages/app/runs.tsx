// The schedule and the runs of a CronJob.

import { CalendarClock, ScrollText } from "lucide-preact";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import type { Application } from "../../model/applications";
import { byText, duration } from "../../model/format";
import { linkTo } from "../../model/links";
import { condition } from "../../model/pods";
import { ButtonLink } from "../../ui/button";
import { Ago } from "../../ui/marks";
import { Empty } from "../../ui/notes";
import { Card, Facts } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { ownedBy } from "./family";
import { StateCell } from "./pods";
import { inWords } from "./schedule";
import { runState } from "./states";
import { Logs, tabOf } from "./tabs";

const runsOf = ({ children }: Application) =>
  (children as kinds.Job[]).toSorted((a, b) => byText(b.metadata.creationTimestamp, a.metadata.creationTimestamp));

const overlaps: Partial<Record<string, string>> = {
  Allow: "Runs may overlap", Forbid: "The new run is skipped", Replace: "The new run replaces the old one",
};

export function Schedule({ cronJob: { spec, status } }: { cronJob: kinds.CronJob }) {
  const { schedule = "", timeZone, concurrencyPolicy = "Allow", suspend } = spec ?? {};
  return (
    <Card title="Schedule">
      <strong>{inWords(schedule) ?? schedule}{suspend && <span class="soft">, but suspended</span>}</strong>
      <Facts facts={[
        ["Cron", <code key="cron">{schedule}</code>],
        ["Time zone", timeZone ?? "Not set, so the machines' own"],
        ["Overlap", overlaps[concurrencyPolicy]],
        ["Last success", status?.lastSuccessfulTime ? <Ago time={status.lastSuccessfulTime} /> : "None yet"],
      ]} />
    </Card>
  );
}

function Took({ job }: { job: kinds.Job }) {
  const { startTime, completionTime = condition(job, "Failed")?.lastTransitionTime } = job.status ?? {};
  if (!startTime || !completionTime) return <Ago time={startTime} bare />;
  return <>{duration((Date.parse(completionTime) - Date.parse(startTime)) / 1000)}</>;
}

export function RunTable({ app, most }: { app: Application; most?: number }) {
  const logs = useRights(app.namespace).may("get", kinds.pods, { subresource: "log" });
  const manual = ({ metadata }: kinds.Job) => metadata.annotations?.["cronjob.kubernetes.io/instantiate"] === "manual";
  return (
    <Table label="Runs" rows={runsOf(app).slice(0, most)} rowKey={(job) => job.metadata.uid}
      empty={<Empty icon={CalendarClock} title="No runs yet">The last runs are kept here, with their logs.</Empty>}
      columns={[
        {
          title: "Run",
          cell: (job) => (
            <Name href={linkTo({ ...job.metadata, kind: "Job" })} sub={manual(job) && "Started by hand"}>
              {job.metadata.name}
            </Name>
          ),
        },
        { title: "State", cell: (job) => <StateCell state={runState(job, app.pods.filter((pod) => ownedBy(pod, job)))} /> },
        { title: "Started", numeric: true, cell: (job) => <Ago time={job.metadata.creationTimestamp} /> },
        { title: "Took", numeric: true, cell: (job) => <Took job={job} /> },
        logs && {
          title: "",
          cell: ({ metadata: { name } }) => (
            <ButtonLink small look="quiet" icon={ScrollText} label={`Logs of ${name}`} href={tabOf(app, "runs", name)}>
              Logs
            </ButtonLink>
          ),
        },
      ]} />
  );
}

/** The runs, and the log of the chosen one or else of the newest. */
export function Runs({ app, chosen }: { app: Application; chosen?: string }) {
  const run = runsOf(app).find(({ metadata }) => !chosen || metadata.name === chosen);
  return (
    <>
      <Card flush><RunTable app={app} /></Card>
      {run && <h2>Logs of {run.metadata.name}</h2>}
      {run && <Logs key={run.metadata.uid} name={run.metadata.name} pods={app.pods.filter((pod) => ownedBy(pod, run))} />}
      {chosen && !run && <Empty title={`The run ${chosen} is not kept`}>Only the last runs keep their logs.</Empty>}
    </>
  );
}
