// Restoring a restore point, in place or beside. The peer makes the plan.

import { RotateCcw } from "lucide-preact";
import { useState } from "preact/hooks";
import { post, url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { usePlan } from "../../api/plan";
import { useRights } from "../../api/rights";
import { go } from "../../frame/place";
import { moment } from "../../model/format";
import { inProject } from "../../model/volumes";
import { Button } from "../../ui/button";
import { useAlias } from "../../ui/claim-name";
import { openDialog, TypedName } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { Segments, SelectField, TextField } from "../../ui/form";
import { Note, Prose } from "../../ui/notes";
import { Planned, type Closing } from "./dialogs";
import { nameFault } from "./model";
import type { Point, RestorePlan } from "./types";

interface Props {
  point: Pick<Point, "namespace" | "name" | "claims" | "aliases">;
  /** The claim or workload whose part of the point is restored. Absent: all of it. */
  of?: string;
}

export function restorePoint(props: Props) {
  openDialog((close) => <Restore {...props} close={close} />);
}

/** It is shown to those who may restore in the point's namespace. */
export function RestoreButton(props: Props) {
  const { namespace, name } = props.point, { may } = useRights(namespace);
  const ofClaims = may("update", kinds.claims) && may("create", kinds.claims);
  return ofClaims && may("create", kinds.pods) && may("delete", kinds.pods) && (
    <Button small icon={RotateCcw} label={`Restore ${name}`} onClick={() => { restorePoint(props); }}>Restore</Button>
  );
}

function Restore({ point: { namespace, name: point, claims: all, aliases }, of = "", close }: Closing & Props) {
  const claims = all.includes(of) ? [of] : all;
  const live = useAlias(namespace), alias = (name: string) => inProject(aliases?.[name]) ?? live(name);
  const choices = claims.map((name): [string, string] => [name, alias(name)]);
  const [way, setWay] = useState<"place" | "beside">("place"), beside = way === "beside";
  const [chosen, setChosen] = useState("");
  const [named, setNamed] = useState<string>();
  const [typed, setTyped] = useState("");
  const [attempt, setAttempt] = useState(0);
  const claim = chosen || (beside || claims.length === 1 ? claims[0] ?? "" : ""); // empty: all
  const as = named ?? `${claim}-restored`, fault = beside && nameFault(as), subject = alias(claim || of) || namespace;
  const path = url`/rookery/v1/namespaces/${namespace}/restore`;
  const request = { point, of: claim || of, as: beside ? as : undefined };
  const plan = usePlan<RestorePlan>(path, fault ? null : request, attempt);
  const danger = plan.value?.steps.some((step) => step.replaces);
  const disabled = !plan.value || (danger && typed.trim() !== subject);
  const run = async () => {
    await post(path, { ...request, agreed: plan.value?.id }).catch((thrown: unknown) => {
      setAttempt(attempt + 1); // the plan may have changed
      throw thrown;
    });
    if (beside) go(url`#/volume/${namespace}/${as}`);
  };
  return (
    <Dialog title={`Restore ${subject}`} onClose={close}
      action={{ label: danger ? "Replace the data" : "Restore", run, danger, disabled }}>
      <p class="backup-name">From <code>{point}</code>, in {namespace}.</p>
      <Segments label="Where" value={way} onValue={setWay}
        options={[["place", "In place"], ["beside", "Beside, as a new claim"]]} />
      {claims.length > 1 && (
        <SelectField label="What" value={claim} onValue={setChosen}
          options={beside ? choices : [["", of ? `The claims of ${of}` : "All claims"], ...choices]} />
      )}
      {beside && <TextField label="New claim" value={as} onValue={setNamed} error={fault} />}
      {!fault && <Planned plan={plan}>{(value) => <Effects plan={value} alias={alias} />}</Planned>}
      {danger && <p>What is replaced becomes a restore point for 30 days, so you can take this back.</p>}
      {danger && <TypedName name={subject} value={typed} onValue={setTyped} />}
    </Dialog>
  );
}

function Effects({ plan: { steps, notes }, alias }: { plan: RestorePlan; alias: (claim: string) => string }) {
  return (
    <div class="stack tight">
      {steps.map(({ claim, at, to, replaces }) => (
        <Note key={to} tone={replaces ? "warn" : "idle"}
          title={replaces ? `This replaces the files of the claim ${alias(to)}` : `This creates the claim ${alias(to)}`}>
          It gets {to === claim ? "its files" : `the files of ${alias(claim)}`} as of {moment(at)}.
        </Note>
      ))}
      {notes?.map((note) => <p key={note}><Prose text={note} /></p>)}
    </div>
  );
}
