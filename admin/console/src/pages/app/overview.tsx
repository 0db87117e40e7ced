// An application on one page.

import { useState } from "preact/hooks";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { useProblemsOf, useUsage } from "../../api/site";
import type { Application } from "../../model/applications";
import { bytes, load, quantity } from "../../model/format";
import { isActive } from "../../model/pods";
import { Chart } from "../../ui/chart";
import { Events } from "../../ui/events";
import { Segments } from "../../ui/form";
import { now } from "../../ui/marks";
import { Await, Note, Prose } from "../../ui/notes";
import { Card } from "../../ui/page";
import { ProblemCard } from "../problems/list";
import { ServiceContainers } from "../project/service";
import { Addresses, Configuration, Details, NewestVersions } from "./about";
import { Crashes } from "./crashes";
import { isService, type Subject } from "./family";
import { Containers, Pods } from "./pods";
import { useCheckpoints, useConcern } from "./related";
import { RunTable, Schedule } from "./runs";
import { tabOf } from "./tabs";
import { Update } from "./update";
import { Volumes } from "./volumes";

export function Overview({ app }: { app: Subject }) {
  const { object, namespace, owner, state } = app;
  const about = useConcern(app), { may } = useRights(namespace);
  const own = useProblemsOf(namespace, about);
  const single = app.kind === "Pod" || app.kind === "Job"; // others have the reason in a row of pods or runs
  const unexplained = single && own.length === 0 && state.tone === "bad" && state.detail;
  const scheduled = object.kind === "CronJob";
  const beside = scheduled
    ? <Schedule cronJob={object} />
    : app.addresses.length > 0 && <Addresses app={app} />;
  return (
    <>
      {unexplained && <Note tone="bad" title={state.text}>{state.detail}</Note>}
      <ProblemCard problems={own} />
      <Undoing app={app} />
      <Update app={app} />
      {!owner && (
        <div class="split app-top">
          {scheduled ? <Card title="Runs" flush><RunTable app={app} most={5} /></Card> : <Use app={app} />}
          {beside || <Details app={app} />}
        </div>
      )}
      {object.kind === "Pod" ? <Containers pod={object} />
        : isService(app) ? <ServiceContainers app={app} />
          : !scheduled && <Pods app={app} />}
      <div class="split">
        <div class="stack">
          {scheduled && <Use app={app} />}
          <Volumes app={app} />
          <Crashes app={app} />
          {may("list", kinds.events) && (
            <Card title="Events" flush actions={<a href={tabOf(app, "events")}>All events</a>}>
              <Events namespace={namespace} about={about} most={5} />
            </Card>
          )}
        </div>
        <div class="stack">
          {(owner ?? beside) && <Details app={app} />}
          <NewestVersions app={app} />
          {!isService(app) && <Configuration app={app} />}
        </div>
      </div>
    </>
  );
}

/** How far the leader is with an undo with data, and for an hour what it could not do. */
function Undoing({ app }: { app: Application }) {
  const { spec, status } = useCheckpoints(app).find((checkpoint) => checkpoint.spec.undo) ?? {};
  const undone = status?.outcome?.undone;
  if (!spec || spec.by?.startsWith("source ")) return null;
  if (!undone || undone.id !== spec.undo?.id) {
    const restoring = status?.phase === "Restoring" && "It is stopped, and its volumes go back.";
    return <Note tone="busy" title="The update is being undone">{restoring} <Prose text={status?.message ?? ""} /></Note>;
  }
  const trouble = undone.refused ?? undone.left?.join("\n");
  if (!trouble || now.value - Date.parse(undone.at) > 3_600_000) return null;
  const title = undone.refused ? "The undo was refused" : "The undo is not complete";
  return <Note tone="bad" title={title}><Prose text={trouble} /></Note>;
}

/** The sum of the limits of its pods; 0 if a container has none. */
function limitOf({ pods }: Application, of: "cpu" | "memory"): number {
  const containers = pods.filter(isActive).flatMap(({ spec }) =>
    [...(spec?.containers ?? []), ...(spec?.initContainers ?? []).filter((c) => c.restartPolicy === "Always")]);
  const limits = containers.map(({ resources }) => quantity(resources?.limits?.[of]) ?? 0);
  return limits.includes(0) ? 0 : limits.reduce((sum, limit) => sum + limit, 0);
}

function Use({ app }: { app: Subject }) {
  const [since, setSince] = useState<"1h" | "24h">("24h");
  const young = now.peek() - Date.parse(app.object.metadata.creationTimestamp) < 6 * 3_600_000;
  const step = young || since === "1h" ? "1m" : "5m";
  const live = useUsage(app.namespace, { of: "workloads", name: app.name, since, step });
  if (app.kind === "CronJob" && since === "24h" && !live.value?.workloads?.length) return null; // short runs go unmeasured
  const period = <Segments label="Period" value={since} onValue={setSince} options={[["1h", "Hour"], ["24h", "Day"]]} />;
  return (
    <Card title={app.kind === "Pod" || isService(app) ? "Use" : "Use of all pods"} class="app-use" actions={period}>
      <Await live={live}>
        {(usage) => {
          const series = usage.workloads?.find(({ kind }) => kind === app.kind);
          const silent = usage.missing?.map(({ peer }) => peer).join(", ");
          return (
            <>
              <div class="grid app-charts">
                <Chart title="CPU" usage={usage} metric={series?.cpu} format={load} limit={limitOf(app, "cpu")} />
                <Chart title="Memory" usage={usage} metric={series?.memory} format={bytes} limit={limitOf(app, "memory")} />
              </div>
              {silent && <p class="soft small">No answer from {silent}: what ran there may be left out.</p>}
            </>
          );
        }}
      </Await>
    </Card>
  );
}
