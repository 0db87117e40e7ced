// What can be done to a whole project.

import { CircleOff, Download, Pencil, Play, RefreshCw, RotateCw, Square, Trash2 } from "lucide-preact";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import type { Application } from "../../model/applications";
import { count } from "../../model/format";
import { aliasOf } from "../../model/volumes";
import { Button, ButtonLink } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Menu } from "../../ui/menu";
import { ask as askSource } from "../sources/request";
import { canStart, isStopped, type ProjectState } from "./state";
import { begin } from "./work";

/** `edit` is the address of the editor, if that is to be offered. */
export function Actions({ project, name, edit }: { project: ProjectState; name: string; edit?: string }) {
  const { namespace, rights, source } = project, services = project.services.value ?? [];
  const may = (verb: string) => rights.may("create", kinds.pods, { subresource: verb }) && services.length > 0;
  const deletes = rights.may("delete", kinds.deployments) && !source;
  const syncs = useRights(source?.namespace ?? namespace).may("patch", kinds.sources);
  const runs = services.some((service) => !isStopped(service) && service.state.is !== "completed");
  const ask = (verb: "restart" | "stop" | "down", action: string, body: string) => () => {
    confirmThen({ title: `${action} ${name}?`, body, action, danger: verb !== "restart", run: () => { begin(namespace, verb); } });
  };
  return (
    <>
      {may("start") && !source && services.some(canStart) && (
        <Button icon={Play} onClick={() => { begin(namespace, "start"); }}>Start</Button>
      )}
      {may("restart") && runs && (
        <Button icon={RotateCw} onClick={ask("restart", "Restart", "Its containers restart, with their files.")}>
          Restart
        </Button>
      )}
      {source && syncs && <Button icon={RefreshCw} onClick={() => { askToSync(source, services, name); }}>Sync now</Button>}
      {!source && rights.admin && services.length > 0 && (
        <Button icon={Download} onClick={() => { askToUpdate(project, name); }}>Pull and update</Button>
      )}
      {edit && <ButtonLink look="primary" icon={Pencil} href={edit}>Edit</ButtonLink>}
      <Menu label="More actions" items={[
        may("stop") && runs && !source && {
          label: "Stop", icon: Square,
          run: ask("stop", "Stop", "Its containers end. Their files, logs and addresses stay."),
        },
        deletes && services.length > 0 && {
          label: "Take down", icon: CircleOff,
          run: ask("down", "Take down", `Its services are removed and give up their ports. The volumes stay. ${project.stored.value
            ? "So does the Compose file, which brings it up again."
            : "The cluster does not have its Compose file: you need yours to bring it up again."}`),
        },
        deletes && rights.may("delete", kinds.claims) && {
          label: "Delete", icon: Trash2, danger: true, run: () => { askToDelete(project, name); },
        },
      ]} />
    </>
  );
}

/** A Source's project changes only by its revisions, which can be undone with their data. */
function askToSync(source: { namespace: string; name: string }, services: Application[], name: string) {
  const following = services.filter(({ object }) => !["", "never"].includes(object.metadata.annotations?.["rookery.io/image-updates"] ?? ""));
  confirmThen({
    title: `Update ${name} from its Source?`, action: "Sync now", run: () => askSource(source.namespace, source.name, {}),
    body: (
      <>
        <p>The Source {source.name} fetches its newest revision, and applies it with the images that it names.</p>
        <p>A tag that the machines have is not pulled again. For a newer image now, commit its tag or digest.</p>
        {following.length > 0 && <p>Services that follow their tag: {following.map((one) => one.name).join(", ")}.</p>}
        {following.length < services.length && (
          <p>To have a service follow its tag, add <code>rookery.io/image-updates: always</code> to its <code>deploy.labels</code>.</p>
        )}
        <p>Tags are checked once a day, unless <code>image-check-interval</code> is set.</p>
      </>
    ),
  });
}

function askToUpdate({ namespace }: ProjectState, name: string) {
  confirmThen({
    title: `Update ${name}?`, action: "Pull and update", run: () => { begin(namespace, "update"); },
    body: "This pulls the newest image of each tag, and applies the stored Compose file. Services with a new image get new " +
      "containers. Stopped services start, and changes made outside the file are set back. Volumes keep their data.",
  });
}

function askToDelete({ namespace, services, claims, stored }: ProjectState, name: string) {
  const volumes = claims.value?.map(aliasOf);
  confirmThen({
    title: `Delete ${name}?`, action: "Delete the project", typed: name, run: () => { begin(namespace, "delete"); },
    body: (
      <>
        <p>
          This deletes its {count(services.value?.length ?? 0, "service")}{stored.value && " and the stored Compose file"}.
          The namespace {namespace} stays.
        </p>
        {volumes?.length !== 0 && (
          <p>
            <strong>Its volumes are deleted too{volumes && `: ${volumes.join(", ")}`}.</strong> An administrator can restore
            their data for a day.
          </p>
        )}
      </>
    ),
  });
}
