// The page of an application: #/app/NAMESPACE/KIND/NAME/TAB.

import { SearchX, Trash2 } from "lucide-preact";
import { useMemo, useRef } from "preact/hooks";
import { useApplications } from "../../api/applications";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { useObject } from "../../api/watch";
import type { PageProps } from "../../frame/routes";
import type { Application } from "../../model/applications";
import { ButtonLink } from "../../ui/button";
import { Events } from "../../ui/events";
import { Await, Empty, Loading } from "../../ui/notes";
import { Card, PageHeader, Tabs } from "../../ui/page";
import { ServiceHeader } from "../project/service";
import { find, isPart, isService, type Subject } from "./family";
import { Header } from "./header";
import { hasVersions } from "./history";
import { Overview } from "./overview";
import { useConcern } from "./related";
import { Runs } from "./runs";
import { Logs, Points, Settings, tabOf, Versions, Yaml } from "./tabs";
import { hasClaims } from "./volumes";
import "./app.css";

const toList = <ButtonLink href="#/apps">Applications</ButtonLink>;

export function App({ parts: [namespace = "", kind = "", name = "", ...rest] }: PageProps) {
  const valid = namespace !== "" && name !== "" && Object.hasOwn(kinds.workloads, kind);
  const live = useApplications(valid ? namespace : null);
  const app = useMemo(() => find(live.value ?? [], kind, name), [live.value, kind, name]);
  const last = useRef(app);
  last.current = app ?? last.current;
  if (!valid) return <Empty title="There is no such page" action={toList} />;
  const missing = { namespace, name, kind: kind as Application["kind"], was: last.current };
  return (
    <Await live={live}>
      {(all) => (app ? <Page key={app.object.metadata.uid} app={app} rest={rest} /> : <Missing {...missing} all={all} />)}
    </Await>
  );
}

function Page({ app, rest: [asked, detail] }: { app: Subject; rest: string[] }) {
  const { may } = useRights(app.namespace);
  const about = useConcern(app);
  const offered = [
    { id: "overview", label: "Overview", body: <Overview app={app} /> },
    app.kind === "CronJob" && { id: "runs", label: "Runs", body: <Runs app={app} chosen={detail} /> },
    may("get", kinds.pods, { subresource: "log" }) && {
      id: "logs", label: "Logs", body: <Logs key={detail} pods={app.pods} name={app.name} initial={{ container: detail ?? "" }} />,
    },
    { id: "settings", label: "Settings", body: <Settings app={app} /> },
    hasVersions(app) && { id: "versions", label: "Versions", body: <Versions app={app} chosen={Number(detail)} /> },
    ["Deployment", "StatefulSet", "DaemonSet"].includes(app.kind) && hasClaims(app) && may("list", kinds.claims) && {
      id: "points", label: "Restore points",
      body: <Points namespace={app.namespace} of={`${app.kind.toLowerCase()}/${app.name}`} />,
    },
    may("list", kinds.events) && {
      id: "events", label: "Events", body: <Card flush><Events namespace={app.namespace} about={about} /></Card>,
    },
    !isService(app) && { id: "yaml", label: "YAML", body: <Yaml app={app} /> },
  ].filter((tab) => tab !== false);
  const current = offered.find(({ id }) => id === asked) ?? offered[0];
  const tabs = offered.map(({ id, label }) => ({
    label, current: id === current?.id, href: id === "overview" ? tabOf(app) : tabOf(app, id),
  }));
  return (
    <>
      {isService(app) ? <ServiceHeader app={app} /> : <Header app={app} />}
      <Tabs label="Parts of the application" tabs={tabs} />
      {current?.body}
    </>
  );
}

interface MissingProps extends Pick<Application, "namespace" | "kind" | "name"> {
  all: Application[];
  /** As this page has last shown it. */
  was: Subject | undefined;
}

/** It asks for the object itself, since the applications lack the kinds that the user may not list. */
function Missing({ namespace, kind, name, all, was }: MissingProps) {
  const live = useObject<kinds.Stored>(kinds.workloads[kind], namespace, name);
  const owner = all.find((app) =>
    (was ? app.object.metadata.uid === was.owner?.object.metadata.uid : isPart(app, { kind, name })));
  return (
    <>
      <PageHeader title={name} above={[["Applications", "#/apps"]]}>{kind} in {namespace}</PageHeader>
      <Card flush>
        <Await live={live}>
          {(object) => (object ? <Loading /> : (
            <Empty icon={was ? Trash2 : SearchX} title={was ? `${name} has been deleted` : `There is no ${kind} ${name}`}
              action={owner ? <ButtonLink look="primary" href={tabOf(owner)}>Open {owner.name}</ButtonLink> : toList}>
              {!was && "It may have been deleted. "}
              {owner && `${was ? "It was" : "Its name is that of a"} part of the ${owner.kind} ${owner.name}.`}
            </Empty>
          ))}
        </Await>
      </Card>
    </>
  );
}
