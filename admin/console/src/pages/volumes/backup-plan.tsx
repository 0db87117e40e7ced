// What the restore from a backup would do.

import { count, duration, moment } from "../../model/format";
import { Button } from "../../ui/button";
import { Badge } from "../../ui/marks";
import { Note, Prose } from "../../ui/notes";
import { Name, Table } from "../../ui/table";
import { Unasked } from "./kept";
import { asOf, nameOf, restoreKept } from "./kept-dialogs";
import type { BackupPlan, Kept, Step } from "./types";
import "./volumes.css";

/** How many steps do something. */
export const changes = (steps: Step[] = []) => steps.filter(({ action }) => !["keep", "skip"].includes(action)).length;

export function Preview({ plan }: { plan: BackupPlan }) {
  const { steps, refusal, newerKept, warnings = [], unserved } = plan;
  const existing = [...plan.occupied ?? [], ...plan.intact ?? []];
  return (
    <>
      {newerKept.items && <Newer items={newerKept.items} />}
      <Unasked unasked={newerKept.unasked} />
      {refusal && <Note tone="bad"><Prose text={refusal} /></Note>}
      {warnings.map((warning) => <Note key={warning} tone="warn"><Prose text={warning} /></Note>)}
      {unserved && (
        <Note tone="warn">The cluster does not have the kinds {unserved.join(", ")}: install their definitions first.</Note>
      )}
      {steps && <Steps steps={steps} />}
      {existing.length > 0 && (
        <Note tone="idle" title={`The files of ${existing.join(", ")} are not restored`}>
          This overwrites no claim that exists. To get its files, choose this backup
          under <a href="#/volumes/points">Restore points</a>.
        </Note>
      )}
    </>
  );
}

function Newer({ items }: { items: Kept[] }) {
  return (
    <Note tone="warn" title="Data that is newer than this backup is kept">
      <div class="stack tight">
        You can restore that first, and then the other objects from here.
        {items.map((kept) => (
          <div key={kept.name} class="row apart">
            <span>
              <strong>{nameOf(kept)}</strong> as of {moment(asOf(kept))}
              {kept.left >= 0 && `, for ${duration(kept.left / 1e9)} more`}
            </span>
            <Button small onClick={() => { restoreKept(kept, items); }}>Use the newer data</Button>
          </div>
        ))}
      </div>
    </Note>
  );
}

const words = { create: "Create", resume: "Resume", update: "Complete", keep: "Exists", skip: "Skip" };

function Steps({ steps }: { steps: Step[] }) {
  const n = changes(steps), rows = steps.filter((step) => step.action !== "keep");
  const existing = steps.filter((step) => step.action === "keep");
  const action = (step: Step) => <Badge tone={step.action === "skip" ? "idle" : "good"}>{words[step.action]}</Badge>;
  return (
    <div class="stack tight">
      <h3>{n ? `${count(n, "object")} will be restored` : "No object is missing"}</h3>
      {rows.length > 0 && (
        <div class="backup-steps">
          <Table label="Plan" rows={rows} rowKey={(step) => String(rows.indexOf(step))} empty={null} columns={[
            { title: "Object", cell: (step) => <Name sub={step.kind}>{step.name}</Name> },
            { title: "Action", cell: action },
            { title: "Note", cell: (step) => step.note },
          ]} />
        </div>
      )}
      {existing.length > 0 && (
        <details>
          <summary>{count(existing.length, "object exists, and stays", "objects exist, and stay")}</summary>
          <ul>{existing.map(({ kind, name, note }, i) => <li key={i}>{kind} {name}{note && `: ${note}`}</li>)}</ul>
        </details>
      )}
    </div>
  );
}
