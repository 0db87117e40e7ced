// The list of applications.

import { Boxes, Plus } from "lucide-preact";
import { useState } from "preact/hooks";
import { useApplications } from "../../api/applications";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useProjectNames } from "../../api/projects";
import { useRights } from "../../api/rights";
import { useUsage, type Series } from "../../api/site";
import { namespace } from "../../frame/place";
import { byProject, needsAttention, projectOf, serviceOf, type Application } from "../../model/applications";
import { bytes, load } from "../../model/format";
import { withoutDigest } from "../../model/images";
import { linkTo } from "../../model/links";
import { ButtonLink } from "../../ui/button";
import { Segments } from "../../ui/form";
import { lazy } from "../../ui/lazy";
import { AddressLink, Ago, StateMark } from "../../ui/marks";
import { Await, Empty } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Filter, matches, Name, Table } from "../../ui/table";
import "./applications.css";

const ProjectsDown = lazy(async () => (await import("../deploy/down")).ProjectsDown);

export function Applications() {
  const [filter, setFilter] = useState("");
  const [only, setOnly] = useState<"all" | "attention">("all");
  const shown = (app: Application) => (only === "all" || needsAttention(app)) &&
    matches(filter, app.name, serviceOf(app), app.namespace, app.kind, app.state.text, ...app.images, ...app.addresses.map((a) => a.text));
  return (
    <>
      <PageHeader title="Applications" actions={<DeployButton />} />
      <Await live={useApplications(namespace.value)}>
        {(all) => all.length === 0 ? <Card flush><NoApplications /></Card> : (
          <>
            <div class="row">
              <Filter label="Filter applications" value={filter} onValue={setFilter} />
              <Segments label="Show" value={only} onValue={setOnly}
                options={[["all", `All ${all.length}`], ["attention", `Need attention ${all.filter(needsAttention).length}`]]} />
            </div>
            <Card flush><ApplicationTable applications={byProject(all.filter(shown))} /></Card>
          </>
        )}
      </Await>
      <ProjectsDown />
    </>
  );
}

export function DeployButton() {
  const offered = useRights(namespace.value).may("create", kinds.deployments);
  return offered ? <ButtonLink look="primary" icon={Plus} href="#/deploy">Deploy</ButtonLink> : null;
}

export function NoApplications() {
  return (
    <Empty icon={Boxes} title={namespace.value ? `Nothing runs in ${namespace.value} yet` : "Nothing runs here yet"}
      action={<DeployButton />}>
      An application starts from an image, a Compose file, a manifest or a Git repository.
    </Empty>
  );
}

const keyOf = ({ namespace = "", kind, name }: Series | Application) => `${namespace}/${kind}/${name}`;

/** For a flush Card. A brief one leaves out image and age. */
export function ApplicationTable({ applications, brief }: { applications: Application[]; brief?: boolean }) {
  const usage = useUsage(namespace.value, { of: "workloads", since: "5m" }).value;
  const projectName = useProjectNames(applications.some(projectOf) ? namespace.value : null);
  const series = new Map(usage?.workloads?.map((s) => [keyOf(s), s]));
  const use = (title: string, of: "cpu" | "memory", format: (n: number) => string) => {
    const now = (app: Application) => series.get(keyOf(app))?.[of]?.now ?? -1;
    const cell = (app: Application) => <span class="soft">{now(app) < 0 ? "–" : format(now(app))}</span>;
    return { title, numeric: true, minor: true, sort: now, cell };
  };
  return (
    <Table label="Applications" rows={applications} rowKey={keyOf} empty={<Empty title="No application matches" />} columns={[
      {
        title: "Name", sort: (app) => (projectOf(app) ? `${app.namespace}/${app.name}` : app.name),
        cell: (app) => <Title app={app} project={projectOf(app) && projectName(app.namespace)} />,
      },
      { title: "State", sort: (app) => app.state.text, cell: (app) => <StateMark state={app.state} /> },
      {
        title: "Ready", sort: (app) => app.wanted,
        cell: (app) => app.kind !== "CronJob" && <span class="number">{app.ready} of {app.wanted}</span>,
      },
      { title: "Address", cell: (app) => app.addresses[0] && <Addresses app={app} /> },
      !brief && { title: "Image", minor: true, sort: (app) => app.images.join(), cell: (app) => <Images images={app.images} /> },
      use("CPU", "cpu", load),
      use("Memory", "memory", bytes),
      !brief && {
        title: "Age", numeric: true, minor: true, sort: (app) => -Date.parse(app.object.metadata.creationTimestamp),
        cell: (app) => <span class="soft"><Ago time={app.object.metadata.creationTimestamp} bare /></span>,
      },
    ]} />
  );
}

/** PROJECT / SERVICE, each a link; or the name of another workload, with its kind. */
function Title({ app, project }: { app: Application; project: string | undefined }) {
  if (!project) return <Name href={linkTo(app)} sub={namespace.value ? app.kind : `${app.namespace} · ${app.kind}`}>{app.name}</Name>;
  return (
    <Name sub="Compose service">
      <span class="apps-service">
        <a href={url`#/project/${app.namespace}/${project}`}>{project}</a> / <a href={linkTo(app)}>{serviceOf(app)}</a>
      </span>
    </Name>
  );
}

function Addresses({ app: { addresses } }: { app: Application }) {
  const more = addresses.slice(1).filter((address) => address.via !== "cluster").map((address) => address.text);
  return <div class="apps-line">{addresses[0] && <AddressLink address={addresses[0]} />}<More texts={more} /></div>;
}

function Images({ images: [first = "", ...more] }: { images: string[] }) {
  const short = withoutDigest(first).replace(/^docker\.io\/(library\/)?/, "");
  return <div class="apps-line"><span class="clip soft" title={first}>{short}</span><More texts={more} /></div>;
}

function More({ texts }: { texts: string[] }) {
  return texts.length > 0 ? <span class="soft small" title={texts.join("\n")}>+{texts.length}</span> : null;
}
