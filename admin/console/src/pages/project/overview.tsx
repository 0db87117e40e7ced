// The services and volumes of a project.

import { Layers, ScrollText } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useProblemsOf } from "../../api/site";
import type { Application } from "../../model/applications";
import { byText } from "../../model/format";
import { aliasOf } from "../../model/volumes";
import { ButtonLink } from "../../ui/button";
import { AddressLink, Ago } from "../../ui/marks";
import { Await, Empty } from "../../ui/notes";
import { Card, Facts } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { concerns } from "../app/family";
import { StateCell } from "../app/pods";
import { ProblemCard } from "../problems/list";
import { OrderButtons } from "./orders";
import { runsIn, stateOf, type Service } from "./services";
import type { ProjectState } from "./state";

/** `coming`: its files are being applied. `edit` is the address of the editor, for those who may use it. */
export function Overview({ project, coming, edit }: { project: ProjectState; coming: boolean; edit?: string }) {
  const empty = coming ? <Empty icon={Layers} title="No services yet">They appear here as they are made.</Empty> : (
    <Empty icon={Layers} title="No services" action={edit && <ButtonLink href={edit}>Open the Compose file</ButtonLink>}>
      Applying its Compose file brings them up.
    </Empty>
  );
  const problems = useProblemsOf(project.namespace, (object) => !!project.workloads.value?.some((w) => concerns(w, [], object)));
  return (
    <>
      <ProblemCard problems={problems} />
      <Card title="Services" flush>
        <Await live={project.services}>{(services) => <Services project={project} services={services} empty={empty} />}</Await>
      </Card>
      {project.record.value && <div class="split"><Volumes project={project} /><About project={project} /></div>}
    </>
  );
}

const distinct = ({ containers = [] }: Service, field: "image" | "peer") =>
  [...new Set(containers.flatMap((container) => container[field] ?? []))].join(", ");

function Services({ project, services, empty }: { project: ProjectState; services: Service[]; empty: ComponentChildren }) {
  const logs = project.rights.may("get", kinds.pods, { subresource: "log" });
  const pageOf = ({ kind, workload }: Service) => url`#/app/${project.namespace}/${kind}/${workload}`;
  const shares = (s: Service) => services.some((other) => other !== s && pageOf(other) === pageOf(s));
  const logsOf = (s: Service) => `${pageOf(s)}/logs${shares(s) ? url`/${s.containers?.[0]?.container ?? ""}` : ""}`;
  const workloadOf = (service: Service) => project.workloads.value?.find((workload) => runsIn(workload)(service));
  return (
    <Table label="Services" rows={services} rowKey={(s) => `${pageOf(s)} ${s.name}`} empty={empty} columns={[
      { title: "Service", cell: (s) => <Name href={pageOf(s)} sub={distinct(s, "image")}>{s.name}</Name> },
      { title: "State", cell: (s) => <StateCell state={stateOf(s)} /> },
      {
        title: "Running", minor: true,
        cell: ({ containers = [] }) => <span class="number">{containers.filter(({ runs }) => runs).length} of {containers.length}</span>,
      },
      { title: "Addresses", cell: (s) => <Addresses name={s.name} addresses={workloadOf(s)?.addresses ?? []} /> },
      { title: "Machines", minor: true, cell: (s) => distinct(s, "peer") },
      {
        title: "",
        cell: (s) => (
          <>
            <OrderButtons small project={project} services={[s]} />
            {logs && <ButtonLink small look="quiet" icon={ScrollText} label={`Logs of ${s.name}`} href={logsOf(s)}>Logs</ButtonLink>}
          </>
        ),
      },
    ]} />
  );
}

function Addresses({ addresses, name }: Pick<Application, "addresses" | "name">) {
  const outside = addresses.filter(({ via }) => via !== "cluster");
  if (outside.length === 0) return <span class="soft">{addresses.length > 0 && `${name}, in the project`}</span>;
  return <div class="project-addresses">{outside.map((address) => <AddressLink key={address.text} address={address} />)}</div>;
}

function Volumes({ project: { volumes, namespace } }: { project: ProjectState }) {
  return (
    <Card title="Volumes" flush>
      <Await live={volumes}>
        {(all) => (
          <Table label="Volumes" rows={all.toSorted((a, b) => byText(aliasOf(a), aliasOf(b)))} rowKey={(c) => c.metadata.uid}
            empty={<Empty title="No volumes">What its services write is lost when they are recreated or move.</Empty>} columns={[
              { title: "Volume", cell: (c) => <Name href={url`#/volume/${namespace}/${c.metadata.name}`}>{aliasOf(c)}</Name> },
              { title: "Age", minor: true, cell: (c) => <Ago bare time={c.metadata.creationTimestamp} /> },
            ]} />
        )}
      </Await>
    </Card>
  );
}

function About({ project: { record: { value: record }, namespace, source } }: { project: ProjectState }) {
  const { directory = "", files = "" } = record?.data ?? {};
  const from = source?.visible ? <a href={url`#/source/${source.namespace}/${source.name}`}>{directory}</a> : directory;
  return (
    <Card title="About">
      <Facts facts={[
        ["Namespace", namespace],
        ["Applied from", from],
        ["Files", files.split("\n").map((path) => path.split("/").at(-1)).join(", ")],
        ["Created", record && <Ago time={record.metadata.creationTimestamp} />],
      ]} />
    </Card>
  );
}
