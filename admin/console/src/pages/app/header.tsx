// The top of an application's page, with what can be done to it.

import { Pause, Play, RotateCw, Scaling, SquareTerminal, Trash2, Undo2 } from "lucide-preact";
import { merge, url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { ManagedNote } from "../../editor/managed";
import { go } from "../../frame/place";
import { condition } from "../../model/pods";
import { Button, ButtonLink } from "../../ui/button";
import { confirmThen, openDialog } from "../../ui/confirm";
import { AddressLink, Badge } from "../../ui/marks";
import { Menu } from "../../ui/menu";
import { PageHeader } from "../../ui/page";
import { toast } from "../../ui/toast";
import { undo } from "../problems/undo";
import { DeleteDialog } from "./delete";
import { effectOf } from "./effect";
import type { Subject } from "./family";
import { hasVersions } from "./history";
import { deletePod, hasShell } from "./pods";
import { pathTo, scales, useMay, useVersions } from "./related";
import { runNow } from "./run";
import { ScaleDialog } from "./scale";
import { tabOf } from "./tabs";

export function Header({ app }: { app: Subject }) {
  const { owner, state, kind, ready, wanted } = app;
  const above: [string, string][] = [["Applications", "#/apps"]];
  if (owner) above.push([owner.name, tabOf(owner)]);
  const address = owner ? undefined : app.addresses.find(({ link }) => link);
  const counted = kind !== "CronJob" && kind !== "Pod" && wanted > 0;
  return (
    <PageHeader title={app.name} above={above} actions={!app.object.metadata.deletionTimestamp && <Actions app={app} />}
      badges={<Badge tone={state.tone} title={state.detail}>{state.text}</Badge>}>
      <div class="app-line">
        <span>{kind} in {app.namespace}</span>
        {counted && <span>{ready > wanted ? ready : `${ready} of ${wanted}`} {kind === "Job" ? "done" : "ready"}</span>}
        {address && <AddressLink address={address} />}
      </div>
    </PageHeader>
  );
}

const hasEnded = (job: kinds.Job) => ["Complete", "Failed"].some((type) => condition(job, type)?.status === "True");

function Actions({ app }: { app: Subject }) {
  const rights = useRights(app.namespace), may = useMay(app);
  const versions = useVersions(app).value ?? [];
  const { object, namespace, name, owner } = app;
  const updates = hasVersions(app) && may("patch") && !(object.kind === "Deployment" && object.spec?.paused);
  const suspendable = object.kind === "CronJob" || (object.kind === "Job" && !hasEnded(object));
  const suspended = suspendable && !!object.spec?.suspend;
  const scale = () => { openDialog((close) => <ScaleDialog app={app} close={close} />); };
  const remove = () => {
    if (owner && object.kind === "Pod") deletePod(object);
    else openDialog((close) => <DeleteDialog app={app} close={close} />);
  };
  return (
    <>
      {scales(app) && !owner && may("patch", "scale") && <Button icon={Scaling} onClick={scale}>Scale</Button>}
      {updates && app.wanted > 0 && <Button icon={RotateCw} onClick={() => { restart(app); }}>Restart</Button>}
      {updates && versions.length > 1 && <Button icon={Undo2} onClick={() => undo(app)}>Undo</Button>}
      {object.kind === "CronJob" && rights.may("create", kinds.jobs) && (
        <Button icon={Play} onClick={() => runNow(namespace, name, (job) => { showRun(app, job); })}>Run now</Button>
      )}
      {suspendable && may("patch") && (
        <Button icon={suspended ? Play : Pause} onClick={() => suspend(app, !suspended)}>
          {suspended ? "Resume" : "Suspend"}
        </Button>
      )}
      {object.kind === "Pod" && hasShell(rights, object) && (
        <ButtonLink icon={SquareTerminal} href={url`#/shell/${namespace}/${name}`}>Shell</ButtonLink>
      )}
      <Menu label="More actions" items={[may("delete") && { label: "Delete", icon: Trash2, danger: true, run: remove }]} />
    </>
  );
}

/** It stays on a tab that may have unsaved edits, and wherever the user has gone meanwhile. */
function showRun(app: Subject, job: string) {
  if (location.hash === tabOf(app) || location.hash.startsWith(tabOf(app, "runs"))) go(tabOf(app, "runs", job));
}

function restart(app: Subject) {
  confirmThen({
    title: `Restart ${app.name}?`, action: "Restart",
    body: <p>{effectOf(app.object)} {app.state.is === "update-ended" && "They get the version whose update did not finish."}</p>,
    run: async () => {
      const annotations = { "kubectl.kubernetes.io/restartedAt": new Date().toISOString() };
      await merge(pathTo(app), { spec: { template: { metadata: { annotations } } } });
      toast(`Restarting ${app.name}`);
    },
  });
}

function suspend(app: Subject, to: boolean) {
  const run = async () => {
    await merge(pathTo(app), { spec: { suspend: to } });
    toast(`${to ? "Suspended" : "Resumed"} ${app.name}`);
  };
  if (!to) return run();
  const effect = app.kind === "Job"
    ? "Its pods are stopped. They begin anew when it is resumed."
    : "No run starts until it is resumed. One that is under way goes on.";
  const body = <><p>{effect}</p><ManagedNote object={app.object} /></>;
  confirmThen({ title: `Suspend ${app.name}?`, action: "Suspend", body, run });
  return undefined;
}
