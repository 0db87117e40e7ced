// The form for what people change most. It follows the workload until the user types.

import { Fragment } from "preact";
import { useState } from "preact/hooks";
import { reviewChange } from "../../editor/change";
import { same } from "../../editor/json";
import { ManagedNote } from "../../editor/managed";
import { useHold } from "../../frame/place";
import { templateOf, type Workload } from "../../model/applications";
import { Button } from "../../ui/button";
import { CheckField, Form, SelectField, TextField } from "../../ui/form";
import { Note } from "../../ui/notes";
import { Card } from "../../ui/page";
import { ServiceSettingsNote } from "../project/service";
import { ContainerFacts, ContainerFields } from "./container";
import { effectOf } from "./effect";
import { isService, type Subject } from "./family";
import { edited, isValid, replicasMistake, valuesOf, type Values } from "./form";
import { kindOf, linkOf, scales, useAutoscaler, useMay, useWays } from "./related";
import { SharedNote } from "./scale";
import { inWords } from "./schedule";
import { tabOf } from "./tabs";

export function Settings({ app }: { app: Subject }) {
  const fixed = app.kind === "Pod" || app.kind === "Job" || !!app.owner;
  const editable = useMay(app)("update") && !isService(app);
  return (
    <>
      {isService(app) ? <ServiceSettingsNote app={app} /> : (editable || fixed) && <ManagedNote object={app.object} />}
      {fixed && !app.owner && editable && (
        <Note tone="idle">Most settings of a {app.kind} cannot change once it exists. Delete it and deploy it anew.</Note>
      )}
      {editable && !fixed
        ? <SettingsForm app={app} />
        : valuesOf(app.object).containers.map((c) => <ContainerFacts key={c.name} values={c} />)}
    </>
  );
}

function SettingsForm({ app }: { app: Subject }) {
  const [draft, setDraft] = useState<{ base: Workload; values: Values }>();
  const base = draft?.base ?? app.object, was = valuesOf(base), values = draft?.values ?? was;
  const dirty = !!draft, valid = isValid(app.object, was, values);
  useHold(dirty);
  const change = (some: Partial<Values>) => {
    const next = { ...values, ...some };
    setDraft(same(next, was) ? undefined : { base, values: next });
  };
  const reset = () => { setDraft(undefined); };
  const review = () => {
    if (!dirty || !valid) return;
    const object = edited(base, values), replaces = !same(templateOf(base), templateOf(object));
    const note = <><SharedNote app={app} replicas={Number(values.replicas)} />{replaces && <p>{effectOf(object)}</p>}</>;
    reviewChange({ kind: kindOf(app), base, edited: object, onSaved: reset, note });
  };
  const overtaken = dirty && !same(was, valuesOf(app.object));
  const bar = dirty && (
    <div class="app-bar row apart">
      <span role="status">
        <strong>{valid ? "Not saved yet." : "Correct the marked fields."}</strong>
        {overtaken && <span class="soft"> Somebody has changed the settings meanwhile. The review takes that in.</span>}
      </span>
      <div class="row">
        <Button onClick={reset}>Discard</Button>
        <Button submit look="primary" disabled={!valid}>Review changes</Button>
      </div>
    </div>
  );
  const network = [...useWays(app), ...app.services];
  const part = { app, was, values, change };
  return (
    <Form onSubmit={review} buttons={bar}>
      {app.kind === "CronJob" ? <ScheduleFields {...part} /> : scales(app) && <PodFields {...part} />}
      {values.containers.map((container, i) => (
        <ContainerFields key={container.name} namespace={app.namespace}
          was={was.containers[i] ?? container} values={container}
          change={(some) => { change({ containers: values.containers.with(i, { ...container, ...some }) }); }} />
      ))}
      <p class="soft">
        Ports, probes, volumes and all the rest are in the <a href={tabOf(app, "yaml")}>YAML</a>.
        {network.length > 0 && <> Its addresses are set in {network.map((one, i) => (
          <Fragment key={one.metadata.uid}>{i > 0 && ", "}<a href={linkOf(one)}>{one.kind} {one.metadata.name}</a></Fragment>
        ))}.</>}
      </p>
    </Form>
  );
}

interface Part {
  app: Subject;
  was: Values;
  values: Values;
  change: (some: Partial<Values>) => void;
}

function ScheduleFields({ values: { schedule, timeZone }, change }: Part) {
  return (
    <Card title="Schedule">
      <div class="grid app-fields app-few">
        <TextField label="Schedule" mono required value={schedule} onValue={(value) => { change({ schedule: value }); }}
          hint={inWords(schedule) ?? "Minute, hour, day, month and weekday, as in 30 2 * * *"} />
        <TextField label="Time zone" list="app-zones" placeholder="The machines' own" value={timeZone}
          onValue={(value) => { change({ timeZone: value }); }} />
      </div>
      <datalist id="app-zones">
        {Intl.supportedValuesOf("timeZone").map((zone) => <option key={zone} value={zone} />)}
      </datalist>
    </Card>
  );
}

const strategies = [["", "Rolling"], ["canary", "Canary"], ["blue-green", "Blue/green"]] as const;

function PodFields({ app, was, values: { replicas, strategy, undo }, change }: Part) {
  const { object } = app, autoscaler = useAutoscaler(app);
  const stepped = object.kind === "Deployment" && object.spec?.strategy?.type !== "Recreate";
  const [, way = "", rest = ""] = /^\s*(\S*) ?(.*)$/s.exec(strategy) ?? [];
  const choose = (to: string) => {
    const before = to !== "" && was.strategy.startsWith(to);
    change({ strategy: before ? was.strategy : to === "canary" ? "canary 10% 5m, 50% 5m" : to });
  };
  const detail = { mono: true, value: rest, onValue: (text: string) => change({ strategy: `${way} ${text}` }) };
  return (
    <Card title="Pods and updates">
      <div class="grid app-fields app-few">
        <TextField label="Replicas" inputMode="numeric" value={replicas} disabled={!!autoscaler}
          onValue={(value) => { change({ replicas: value }); }} error={replicasMistake(object, was.replicas, replicas)}
          hint={autoscaler && `The autoscaler ${autoscaler.metadata.name} sets this. Scale changes its range.`} />
        {stepped && <SelectField<string> label="Update strategy" options={strategies} value={way} onValue={choose} />}
        {stepped && way === "canary" && <TextField label="Steps" {...detail} hint="One without a time waits for you." />}
        {stepped && way === "blue-green" && <TextField label="Keep the old version for" placeholder="10m" {...detail} />}
      </div>
      <SharedNote app={app} replicas={Number(replicas)} />
      {app.kind !== "ReplicaSet" && !(stepped && way) && (
        <CheckField label="Roll back an update that fails" value={undo} onValue={(value) => { change({ undo: value }); }} />
      )}
    </Card>
  );
}
