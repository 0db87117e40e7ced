// The settings of one container.

import { Fragment, type ComponentChildren } from "preact";
import { withoutPull } from "../../model/images";
import { expansionOf, fromField, toField } from "../../model/variables";
import { lineError } from "../../model/words";
import { LinesField, TextField } from "../../ui/form";
import { Card, Facts } from "../../ui/page";
import { allAmounts, amountMistake, amounts, imageMistake, type ContainerValues } from "./form";
import { originOf, Variables } from "./variables";

export interface ContainerProps {
  namespace: string;
  was: ContainerValues;
  values: ContainerValues;
  change: (some: Partial<ContainerValues>) => void;
}

const lines = [["command", "Command"], ["args", "Arguments"]] as const;

export function ContainerFields(props: ContainerProps) {
  const { was, values, change } = props;
  return (
    <Card title={`${values.role} ${values.name}`}>
      <TextField label="Image" mono value={values.image} onValue={(text) => { change({ image: withoutPull(text) }); }}
        error={imageMistake(was.image, values.image)} />
      <div class="app-command">
        {lines.map(([key, label]) => (
          <LinesField key={key} label={label} placeholder="As in the image" value={toField(values[key])} error={lineError(values[key])}
            hint={expansionOf(values[key])} onValue={(text) => { change({ [key]: fromField(text) }); }} />
        ))}
      </div>
      <div class="stack tight">
        <div class="grid app-fields">
          {allAmounts.map((key) => (
            <TextField key={key} label={amounts[key].label} placeholder="None" value={values.amounts[key]}
              error={amountMistake(was, values, key)}
              onValue={(text) => { change({ amounts: { ...values.amounts, [key]: text } }); }} />
          ))}
        </div>
        <p class="soft small">
          A request is reserved on the machine, and a limit is never exceeded. 250m is a quarter of a core.
        </p>
      </div>
      <Variables {...props} />
    </Card>
  );
}

/** For those who cannot change it. */
export function ContainerFacts({ values }: { values: ContainerValues }) {
  const { role, name, image, env, envFrom } = values;
  return (
    <Card title={`${role} ${name}`}>
      <Facts facts={[
        ["Image", <code key="image">{image}</code>],
        ...lines.map(([key, label]): [string, ComponentChildren] => [label, values[key] && <code key={key}>{toField(values[key])}</code>]),
        ...allAmounts.map((key): [string, string] => [amounts[key].label, values.amounts[key]]),
      ]} />
      {env.length + envFrom.length > 0 && <h3>Variables</h3>}
      {envFrom.map(({ prefix, configMapRef, secretRef }, i) => (
        <p key={i} class="soft">
          All keys of {secretRef ? "Secret" : "ConfigMap"} {(secretRef ?? configMapRef)?.name}
          {prefix && `, after ${prefix}`}
        </p>
      ))}
      {env.length > 0 && (
        <dl class="facts app-values">
          {env.map(({ name: key, value, valueFrom }, i) => (
            <Fragment key={i}>
              <dt class="mono">{key}</dt>
              <dd class={valueFrom ? "soft" : "mono"}>{valueFrom ? originOf(valueFrom) : toField(value ?? "")}</dd>
            </Fragment>
          ))}
        </dl>
      )}
    </Card>
  );
}
