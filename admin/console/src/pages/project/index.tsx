// A Compose project: #/project/NS/NAME[/files|logs|points|events].

import { Layers } from "lucide-preact";
import { useEffect } from "preact/hooks";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { go } from "../../frame/place";
import type { PageProps } from "../../frame/routes";
import { ButtonLink } from "../../ui/button";
import { Events } from "../../ui/events";
import { lazy } from "../../ui/lazy";
import { Badge, StateMark } from "../../ui/marks";
import { Await, Empty, Note } from "../../ui/notes";
import { Card, PageHeader, Tabs } from "../../ui/page";
import { Logs, Points } from "../app/tabs";
import { Actions } from "./actions";
import { Overview } from "./overview";
import { Progress } from "./progress";
import { overall } from "./services";
import { useProject, type ProjectState } from "./state";
import { isRunning, note, works } from "./work";

const FilesTab = lazy<{ project: ProjectState; home: string }>(async () => (await import("./tab")).FilesTab);

const above: [string, string][] = [["Applications", "#/apps"]];

export function Project({ parts: [namespace = "", called = namespace, tab = ""] }: PageProps) {
  const project = useProject(namespace);
  const { record, services, workloads, editable, source } = project, work = works.value.get(namespace);
  const name = record.value?.data?.project ?? called, home = url`#/project/${namespace}/${called}`;
  const deleted = work?.verb === "delete" && work.outcome !== undefined;
  useEffect(() => {
    if (!deleted) return;
    if (!work.outcome?.findings?.some((f) => f.severity === "warning")) go("#/apps");
    return () => { note(namespace); };
  }, [deleted, work, namespace]);
  if (!record.value && !work) {
    return <><PageHeader title={name} above={above} /><Await live={record}>{() => <Missing namespace={namespace} />}</Await></>;
  }
  const logs = project.rights.may("get", kinds.pods, { subresource: "log" });
  const points = project.rights.may("list", kinds.claims);
  const shown = ["events", editable && "files", logs && "logs", points && "points"].includes(tab) ? tab : "";
  const incomplete = project.stored.value?.unfinished !== undefined && !source && !isRunning(work)
    ? { text: "Not all applied", tone: "warn" } as const
    : undefined;
  const arriving = work?.verb === "up" && isRunning(work) && services.value?.length === 0; // it is not down
  const state = record.value && services.value && !arriving ? incomplete ?? overall(services.value) : undefined;
  const edit = editable && shown !== "files" ? `${home}/files` : undefined;
  return (
    <>
      <PageHeader title={name} above={above}
        badges={<><Badge>Compose project</Badge>{state && <StateMark state={state} />}</>}
        actions={record.value && !isRunning(work) && shown !== "files" && <Actions project={project} edit={edit} />} />
      <Tabs label="Parts of the project" tabs={[
        { label: "Overview", href: home, current: shown === "" },
        editable && { label: "Compose file", href: `${home}/files`, current: shown === "files" },
        logs && { label: "Logs", href: `${home}/logs`, current: shown === "logs" },
        points && { label: "Restore points", href: `${home}/points`, current: shown === "points" },
        { label: "Events", href: `${home}/events`, current: shown === "events" },
      ]} />
      <Progress project={project} work={work} edit={edit} />
      {source && shown === "" && (
        <Note tone="idle" title={`It follows the Source ${source.namespace}/${source.name}`}
          action={source.visible && <ButtonLink small href={url`#/source/${source.namespace}/${source.name}`}>Open the Source</ButtonLink>}>
          To change or remove it, change the files there.
        </Note>
      )}
      {shown === "" && <Overview project={project} coming={isRunning(work) && work?.verb === "up"} edit={edit} />}
      {shown === "files" && !isRunning(work) && <FilesTab project={project} home={home} />}
      {shown === "logs" && <Await live={workloads}>{(all) => <Logs name={name} pods={all.flatMap(({ pods }) => pods)} />}</Await>}
      {shown === "points" && <Points namespace={namespace} />}
      {shown === "events" && <Card flush><Events namespace={namespace} about={() => true} /></Card>}
    </>
  );
}

function Missing({ namespace }: { namespace: string }) {
  return (
    <Empty icon={Layers} title="There is no such project" action={<ButtonLink href="#/apps">Show the applications</ButtonLink>}>
      The namespace {namespace} has no Compose project. It may have been deleted.
    </Empty>
  );
}
