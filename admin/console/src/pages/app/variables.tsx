// The variables of a container. Those from a ConfigMap or Secret stay references: their values are not shown.

import type { EnvFromSource, EnvVar, EnvVarSource } from "kubernetes-types/core/v1";
import { Plus, X } from "lucide-preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import * as kinds from "../../api/kinds";
import { usePoll } from "../../api/poll";
import { useRights } from "../../api/rights";
import { expansionOf, fromField, literal, toField } from "../../model/variables";
import { Button } from "../../ui/button";
import { LinesField, SelectField, TextField } from "../../ui/form";
import { pasteHint, pastingEnv } from "../../ui/paste";
import type { ContainerProps } from "./container";
import { isBlank, variableMistake } from "./form";
import { useNames } from "./related";

const holders = { ConfigMap: kinds.configMaps, Secret: kinds.secrets };
type Holder = keyof typeof holders;

export function originOf({ configMapKeyRef, secretKeyRef, fieldRef, resourceFieldRef }: EnvVarSource): string {
  const reference = secretKeyRef ?? configMapKeyRef;
  if (reference) return `Key ${reference.key} of ${secretKeyRef ? "Secret" : "ConfigMap"} ${reference.name ?? ""}`;
  return fieldRef?.fieldPath ?? resourceFieldRef?.resource ?? "See the YAML";
}

export function Variables({ namespace, was, values: { env, envFrom }, change }: ContainerProps) {
  const rows = useRef<HTMLDivElement>(null), added = useRef(false);
  useLayoutEffect(() => {
    if (added.current) rows.current?.querySelector<HTMLElement>(":scope > :last-child input")?.focus();
    added.current = false;
  });
  const add = () => {
    added.current = true;
    change({ env: [...env, { name: "" }] });
  };
  const paste = (at: number, row: EnvVar) => pastingEnv((pasted) => {
    const made = pasted.map(({ name, value }) => ({ name, value: literal(value) || undefined }));
    change({ env: env.toSpliced(at, 1, ...(isBlank(row) ? [] : [row]), ...made) });
  });
  return (
    <fieldset class="app-group stack tight">
      <legend>Variables</legend>
      <div class="stack tight" ref={rows}>
        {envFrom.map((source, i) => (
          <AllKeys key={`all ${i}`} namespace={namespace} source={source}
            set={(to) => { change({ envFrom: to ? envFrom.with(i, to) : envFrom.toSpliced(i, 1) }); }} />
        ))}
        {env.map((variable, i) => (
          <Variable key={i} namespace={namespace} variable={variable} mistake={variableMistake(was.env, env, variable)}
            onPaste={paste(i, variable)} set={(to) => { change({ env: to ? env.with(i, to) : env.toSpliced(i, 1) }); }} />
        ))}
      </div>
      <div class="row">
        <Button small icon={Plus} onClick={add}>Add a variable</Button>
        <Button small icon={Plus} onClick={() => { change({ envFrom: [...envFrom, { configMapRef: { name: "" } }] }); }}>
          Add a ConfigMap or Secret
        </Button>
        {env.some(isBlank) && <span class="soft small">{pasteHint}</span>}
      </div>
    </fieldset>
  );
}

interface Row<T> {
  namespace: string;
  /** Null removes the row. */
  set: (to: T | null) => void;
}

const keyRef = (holder: Holder, reference: { name?: string; key: string }): EnvVarSource =>
  (holder === "Secret" ? { secretKeyRef: reference } : { configMapKeyRef: reference });

interface VariableProps extends Row<EnvVar> {
  variable: EnvVar;
  mistake?: string;
  onPaste: (event: ClipboardEvent) => void;
}

function Variable({ namespace, variable, mistake, set, onPaste }: VariableProps) {
  const { name, value = "", valueFrom } = variable, title = name || "the new variable";
  const reference = valueFrom?.secretKeyRef ?? valueFrom?.configMapKeyRef;
  const holder = valueFrom?.secretKeyRef ? "Secret" : "ConfigMap";
  const from = reference ? holder : valueFrom ? "The pod" : "Value";
  const choose = (to: string) => {
    set(to === "ConfigMap" || to === "Secret" ? { name, valueFrom: keyRef(to, { name: "", key: name }) } : { name });
  };
  return (
    <div class="app-variable" role="group" aria-label={`Variable ${name}`}>
      <TextField label="Name" bare mono placeholder="NAME" value={name} error={mistake} onPaste={onPaste}
        onValue={(to) => { set({ ...variable, name: to }); }} />
      <SelectField label="Comes from" bare value={from} onValue={choose}
        options={["Value", "ConfigMap", "Secret", ...(from === "The pod" ? [from] : [])]} />
      {reference ? (
        <div class="app-pair">
          <HolderField {...{ namespace, holder }} name={reference.name ?? ""}
            onValue={(to) => { set({ name, valueFrom: keyRef(holder, { ...reference, name: to }) }); }} />
          <KeyField {...{ namespace, holder }} name={reference.name ?? ""} value={reference.key}
            onValue={(key) => { set({ name, valueFrom: keyRef(holder, { ...reference, key }) }); }} />
        </div>
      ) : valueFrom ? <p class="mono soft">{originOf(valueFrom)}</p> : (
        <LinesField label="Value" bare placeholder="Value" hint={expansionOf(value)} value={toField(value)}
          onValue={(to) => { set({ name, value: fromField(to) || undefined }); }} />
      )}
      <Button look="quiet" icon={X} label={`Remove ${title}`} onClick={() => { set(null); }} />
    </div>
  );
}

function AllKeys({ namespace, source, set }: Row<EnvFromSource> & { source: EnvFromSource }) {
  const { prefix, secretRef, configMapRef } = source;
  const holder = secretRef ? "Secret" : "ConfigMap", reference = secretRef ?? configMapRef, name = reference?.name ?? "";
  const refer = (to: Holder, ref: object) => { set({ prefix, [to === "Secret" ? "secretRef" : "configMapRef"]: ref }); };
  return (
    <div class="app-variable" role="group" aria-label={`All keys of ${holder} ${name}`}>
      <p class="soft">All keys{prefix && <>, after <code>{prefix}</code></>}</p>
      <SelectField<Holder> label="Comes from" bare value={holder} options={["ConfigMap", "Secret"]}
        onValue={(to) => { refer(to, { name: "" }); }} />
      <HolderField {...{ namespace, holder, name }} error={!name && `Choose a ${holder}.`}
        onValue={(to) => { refer(holder, { ...reference, name: to }); }} />
      <Button look="quiet" icon={X} label={`Remove ${holder} ${name}`} onClick={() => { set(null); }} />
    </div>
  );
}

interface Held {
  namespace: string;
  holder: Holder;
  name: string;
  onValue: (value: string) => void;
}

/** An object that is not there is no mistake: it may be optional, or come later. */
function HolderField({ namespace, holder, name, error, onValue }: Held & { error?: string | false }) {
  const names = useNames(holders[holder], namespace);
  const warning = name !== "" && names?.includes(name) === false && `No such ${holder} yet`;
  return <Suggesting label={`${holder} name`} {...{ names, error, warning, onValue }} value={name} />;
}

/** The API has no keys without their values, so it reads the object only once the user is in this field. */
function KeyField({ namespace, holder, name, value, onValue }: Held & { value: string }) {
  const [entered, setEntered] = useState(false), kind = holders[holder];
  const exists = useNames(kind, namespace)?.includes(name), allowed = useRights(namespace).may("get", kind, { name });
  const path = entered && exists && allowed ? kinds.pathOf(kind, namespace, name) : null;
  const object = usePoll<{ data?: object }>(path, 30).value, names = object && Object.keys(object.data ?? {});
  const warning = value !== "" && names?.includes(value) === false && "No such key yet";
  return (
    <div onFocusIn={() => { setEntered(true); }}>
      <Suggesting label="Key" {...{ names, value, warning, onValue }} />
    </div>
  );
}

interface SuggestingProps extends Pick<Held, "onValue"> {
  label: string;
  value: string;
  names?: string[];
  error?: string | false;
  warning: string | false;
}

function Suggesting({ label, names = [], warning, ...field }: SuggestingProps) {
  const id = useId();
  return (
    <div>
      <TextField {...field} label={label} placeholder={label} bare mono list={id}
        hint={warning && <span class="warn toned">{warning}</span>} />
      <datalist id={id}>{names.map((name) => <option key={name} value={name} />)}</datalist>
    </div>
  );
}
