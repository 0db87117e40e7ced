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
import { AlsoStarts, give, isOffered } from "./orders";
import { isHalted } from "./services";
import type { ProjectState } from "./state";
import { begin } from "./work";

/** `edit` is the address of the editor, if that is to be offered. */
export function Actions({ project, edit }: { project: ProjectState; edit?: string }) {
  const { namespace, name, rights, source } = project, services = project.services.value ?? [];
  const deletes = rights.may("delete", kinds.deployments) && !source;
  const syncs = useRights(source?.namespace ?? namespace).may("patch", kinds.sources);
  const unfinished = services.filter(({ state }) => state !== "completed");
  return (
    <>
      {isOffered(project, unfinished, "start") && (
        <Button icon={Play} onClick={() => give("start", { namespace, name, expected: unfinished.map((s) => s.name) })}>Start</Button>
      )}
      {isOffered(project, services, "restart") && (
        <Button icon={RotateCw} onClick={() => give("restart", { namespace, name })}>Restart</Button>
      )}
      {source && syncs && (
        <Button icon={RefreshCw} onClick={() => { askToSync(source, project.workloads.value ?? [], name); }}>Sync now</Button>
      )}
      {!source && rights.admin && services.length > 0 && (
        <Button icon={Download} onClick={() => { askToUpdate(project); }}>Pull and update</Button>
      )}
      {edit && <ButtonLink look="primary" icon={Pencil} href={edit}>Edit</ButtonLink>}
      <Menu label="More actions" items={[
        isOffered(project, services, "stop") && { label: "Stop", icon: Square, run: () => give("stop", { namespace, name }) },
        deletes && services.length > 0 && { label: "Take down", icon: CircleOff, run: () => { askToTakeDown(project); } },
        deletes && rights.may("delete", kinds.claims) && {
          label: "Delete", icon: Trash2, danger: true, run: () => { askToDelete(project); },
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

function askToUpdate({ namespace, name, services }: ProjectState) {
  const resting = (services.value ?? []).filter((s) => isHalted(s) || (s.verbs?.includes("start") && !(s.kind === "Job" && s.state === "completed")));
  confirmThen({
    title: `Update ${name}?`, action: "Pull and update", run: () => { begin(namespace, name, "update"); },
    body: (
      <>
        <p>This pulls the newest image of each tag, and applies the stored Compose file. Changes made outside the file are set back.</p>
        <p>A service with a new image gets new containers, and loses the files outside its volumes. Volumes keep their data.</p>
        <AlsoStarts services={resting.map((service) => service.name)} />
      </>
    ),
  });
}

function askToTakeDown({ namespace, name, stored }: ProjectState) {
  confirmThen({
    title: `Take down ${name}?`, action: "Take down", danger: true, run: () => { begin(namespace, name, "down"); },
    body: `Its containers are removed, with their logs and the files outside their volumes. The volumes stay. ${stored.value
      ? "So does the Compose file, which brings it up again."
      : "The cluster does not have its Compose file: you need yours to bring it up again."}`,
  });
}

function askToDelete({ namespace, name, services, claims, stored }: ProjectState) {
  const volumes = claims.value?.map(aliasOf);
  confirmThen({
    title: `Delete ${name}?`, action: "Delete the project", typed: name, run: () => { begin(namespace, name, "delete"); },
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
