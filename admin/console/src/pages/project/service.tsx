// The parts of an application's page that differ for a Compose service.

import { FileCode, ScrollText, SquareTerminal, Undo2 } from "lucide-preact";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { serviceOf, type Application } from "../../model/applications";
import { Button, ButtonLink } from "../../ui/button";
import { AddressLink, Badge } from "../../ui/marks";
import { Await, Empty, Note, Prose } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { Machine, useMetricColumns } from "../app/pods";
import { useMay, useVersions } from "../app/related";
import { tabOf } from "../app/tabs";
import { undo } from "../problems/undo";
import { OrderButtons } from "./orders";
import { Progress } from "./progress";
import { overall, runsIn, useServices, type Container } from "./services";
import { useProject, type ProjectState } from "./state";
import { works } from "./work";

const homeOf = ({ namespace, name }: ProjectState) => url`#/project/${namespace}/${name}`;

const editorOf = (project: ProjectState) => (project.editable ? `${homeOf(project)}/files` : undefined);

export function ServiceHeader({ app }: { app: Application }) {
  const project = useProject(app.namespace), services = project.services.value?.filter(runsIn(app)) ?? [];
  const state = services.length > 0 ? overall(services) : undefined, edit = editorOf(project);
  const undoes = (useVersions(app).value ?? []).length > 1, may = useMay(app);
  const address = app.addresses.find(({ link }) => link);
  const actions = (
    <>
      <OrderButtons project={project} services={services} />
      {undoes && may("patch") && <Button icon={Undo2} onClick={() => undo(app)}>Undo</Button>}
      {edit && <ButtonLink icon={FileCode} href={edit}>Edit</ButtonLink>}
    </>
  );
  return (
    <>
      <PageHeader title={serviceOf(app)} above={[["Applications", "#/apps"], [project.name, homeOf(project)]]} actions={actions}
        badges={state && <Badge tone={state.tone} title={state.detail}>{state.text}</Badge>}>
        <div class="app-line"><span>Compose service of {project.name}</span>{address && <AddressLink address={address} />}</div>
      </PageHeader>
      <Progress project={project} work={works.value.get(app.namespace)} edit={edit} />
    </>
  );
}

/** Says where the settings of a service are changed. */
export function ServiceSettingsNote({ app }: { app: Application }) {
  const project = useProject(app.namespace), edit = editorOf(project);
  return (
    <Note tone="idle" title="These settings are from the Compose file"
      action={edit && <ButtonLink small icon={FileCode} href={edit}>Open the Compose file</ButtonLink>}>
      {project.source && `To change them, change the files of the Source ${project.source.name}.`}
    </Note>
  );
}

export function ServiceContainers({ app }: { app: Application }) {
  const { may } = useRights(app.namespace), look = { small: true, look: "quiet" } as const;
  const use = useMetricColumns<Container>(app.namespace, ({ pod = "", container }) => [pod, container]);
  const buttons = ({ name, pod, container, runs }: Container) => pod && (
    <>
      {may("get", kinds.pods, { subresource: "log", name: pod }) && (
        <ButtonLink {...look} icon={ScrollText} label={`Logs of ${name}`} href={tabOf(app, "logs")}>Logs</ButtonLink>
      )}
      {runs && may("create", kinds.pods, { subresource: "exec", name: pod }) && (
        <ButtonLink {...look} icon={SquareTerminal} label={`Shell in ${name}`} href={url`#/shell/${app.namespace}/${pod}/${container}`}>
          Shell
        </ButtonLink>
      )}
    </>
  );
  return (
    <Card title="Containers" flush>
      <Await live={useServices(app.namespace)}>
        {(all) => (
          <Table label="Containers" rows={all.filter(runsIn(app)).flatMap(({ containers = [] }) => containers)} rowKey={({ name }) => name}
            empty={<Empty title="No containers">The service has no replicas.</Empty>} columns={[
              { title: "Name", cell: ({ name }) => <Name>{name}</Name> },
              { title: "Status", cell: ({ status }) => <Prose text={status} /> },
              { title: "Machine", cell: ({ peer }) => <Machine name={peer} /> },
              ...use,
              { title: "", cell: buttons },
            ]} />
        )}
      </Await>
    </Card>
  );
}
