// Changes the number of pods, or the range in which an autoscaler keeps it.

import { Minus, Plus } from "lucide-preact";
import { useState } from "preact/hooks";
import { useApplications } from "../../api/applications";
import { merge } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { useLoss } from "../../editor/loss";
import { ManagedNote } from "../../editor/managed";
import type { Application } from "../../model/applications";
import { count } from "../../model/format";
import { scalingDeletes } from "../../model/loss";
import { Button } from "../../ui/button";
import { Dialog } from "../../ui/dialog";
import { CheckField, TextField } from "../../ui/form";
import { Note } from "../../ui/notes";
import { toast } from "../../ui/toast";
import { find } from "./family";
import { pathTo, useAutoscaler } from "./related";
import { isCount } from "./removal";

interface Props {
  app: Application;
  close: () => void;
}

/** It follows the workload, so that what it warns of is true also if somebody else scales it meanwhile. */
export function ScaleDialog({ app: opened, close }: Props) {
  const app = find(useApplications(opened.namespace).value ?? [], opened.kind, opened.name) ?? opened;
  const autoscaler = useAutoscaler(app);
  const adjustable = useRights(app.namespace).may("patch", kinds.autoscalers);
  const ranged = autoscaler && adjustable && app.wanted > 0; // an autoscaler rests while there are no pods
  return ranged ? <Range app={app} close={close} autoscaler={autoscaler} /> : <Fixed {...{ app, close, autoscaler }} />;
}

async function scale(app: Application, replicas: number) {
  await merge(pathTo(app, "scale"), { spec: { replicas } });
  toast(replicas === 0 ? `Stopping ${app.name}` : `Scaling ${app.name} to ${count(replicas, "pod")}`);
}

const useScaleLoss = (app: Application, fewest: number) => useLoss(scalingDeletes(app.object, fewest) ? [app.name] : []);

/** Warns if a second pod would mount the volumes that one has had to itself. */
export function SharedNote({ app, replicas }: { app: Application; replicas: number }) {
  const shared = app.kind === "Deployment" && app.claims.length > 0 && app.wanted <= 1 && replicas > 1;
  return shared && <Note tone="warn">All of its pods mount {app.claims.join(", ")}. Most databases must not share files.</Note>;
}

function Fixed({ app, close, autoscaler }: Props & { autoscaler?: kinds.Autoscaler }) {
  const [text, setText] = useState(String(app.wanted));
  const to = isCount(text) ? Number(text) : app.wanted;
  const { question, deletes, agreed } = useScaleLoss(app, to);
  const action = { label: "Scale", danger: deletes, disabled: to === app.wanted || !agreed, run: () => scale(app, to) };
  return (
    <Dialog title={`Scale ${app.name}`} onClose={close} action={action}>
      <div class="app-stepper">
        <TextField label="Replicas" inputMode="numeric" value={text} onValue={setText} />
        <Button icon={Minus} label="One less" onClick={() => { setText(String(Math.max(0, to - 1))); }} />
        <Button icon={Plus} label="One more" onClick={() => { setText(String(to + 1)); }} />
      </div>
      <p class={isCount(text) ? "soft" : "bad toned"}>
        {isCount(text) ? `It has ${count(app.wanted, "replica")} now. With 0 it stops.` : "Give a whole number, 0 or more."}
      </p>
      <SharedNote app={app} replicas={to} />
      {autoscaler && <Note tone="warn">The autoscaler {autoscaler.metadata.name} changes any number but 0 again.</Note>}
      <ManagedNote object={app.object} />
      {question}
    </Dialog>
  );
}

function Range({ app, close, autoscaler: { metadata, spec } }: Props & { autoscaler: kinds.Autoscaler }) {
  const [was] = useState({ min: String(spec?.minReplicas ?? 1), max: String(spec?.maxReplicas ?? 1) });
  const [min, setMin] = useState(was.min), [max, setMax] = useState(was.max), [stop, setStop] = useState(false);
  const valid = isCount(min) && isCount(max) && Number(min) <= Number(max) && Number(max) > 0;
  const fewest = Number(Number(min) < Number(was.min) ? min : max);
  const { question, deletes, agreed } = useScaleLoss(app, stop ? 0 : valid ? fewest : app.wanted);
  const adjust = async () => {
    const changed = (now: string, before: string) => (now === before ? undefined : Number(now));
    await merge(kinds.pathOf(kinds.autoscalers, app.namespace, metadata.name), {
      spec: { minReplicas: changed(min, was.min), maxReplicas: changed(max, was.max) },
    });
    toast(`${app.name} now has from ${min} to ${max} pods`);
  };
  const disabled = !agreed || (!stop && (!valid || (min === was.min && max === was.max)));
  return (
    <Dialog title={`Scale ${app.name}`} onClose={close}
      action={{ label: stop ? "Stop" : "Scale", danger: deletes, disabled, run: stop ? () => scale(app, 0) : adjust }}>
      <p>The autoscaler {metadata.name} chooses the number of pods, {app.wanted} now, within this range.</p>
      <div class="app-pair">
        <TextField label="At least" inputMode="numeric" disabled={stop} value={min} onValue={setMin} />
        <TextField label="At most" inputMode="numeric" disabled={stop} value={max} onValue={setMax}
          error={!valid && "Give whole numbers, the smaller one first."} />
      </div>
      <CheckField label="Stop it instead" hint="The autoscaler rests until you scale it up again."
        value={stop} onValue={setStop} />
      <ManagedNote object={app.object} />
      {question}
    </Dialog>
  );
}
