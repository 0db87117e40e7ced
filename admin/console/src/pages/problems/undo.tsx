// Takes an update back, after showing what goes back and what is lost. The peer decides both.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { failureOf, pause, post, read, url } from "../../api/client";
import { pathOf, type Stored } from "../../api/kinds";
import { refresh } from "../../api/poll";
import type { Reference } from "../../api/site";
import { moment } from "../../model/format";
import { linkTo } from "../../model/links";
import { useAlias } from "../../ui/claim-name";
import { openDialog, TypedName } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { CheckField } from "../../ui/form";
import { Ago } from "../../ui/marks";
import { Note, Prose } from "../../ui/notes";
import { toast } from "../../ui/toast";
import { checkpoints } from "./cures";
import "./problems.css";

/** The answer of the route: Plan of package control/checkpoint/undo. */
interface Plan {
  workloads: { kind: string; name: string; revision?: number; images?: string[]; stopped?: boolean }[];
  notes: string[];
  checkpoint?: string;
  takenAt?: string;
  claims?: { name: string; fate: keyof typeof fates }[];
  served?: boolean;
  underWay?: boolean;
}

const fates = {
  restored: "loses all that was written since the update began",
  stays: "is not in the checkpoint, and stays as it is",
  deleted: "was deleted by the update, and gets its last data when it is created again, if that is still kept",
};

const routeOf = ({ kind, namespace = "", name }: Reference) =>
  url`/rookery/v1/namespaces/${namespace}/${kind.toLowerCase()}s/${name}/undo`;

/**
 * Opens the dialog for a Deployment, StatefulSet or DaemonSet, or throws why there is nothing to go back to.
 * Without `withData` it offers the data too where a Checkpoint has that of the same revision.
 */
export async function undo(workload: Reference, { revision, withData }: { revision?: number; withData?: boolean } = {}) {
  const preview = (withData: boolean) => post<Plan>(routeOf(workload), { revision, withData, dryRun: true });
  const [plain, data] = withData
    ? [undefined, await preview(true)]
    : await Promise.all([preview(false), preview(true).catch(unlessRefused)]);
  if (data?.underWay) throw new Error(`${workload.name} is going back to its earlier data already: wait for that.`);
  const { Difference } = await import("./difference"); // before the dialog opens, whose buttons would jump
  const difference = (to: number) => <Difference workload={workload} revision={to} />;
  openDialog((close) => <Undo {...{ workload, plain, data, revision, difference, close }} />);
}

function unlessRefused(thrown: unknown): undefined {
  if (![403, 409].includes(failureOf(thrown).code)) throw thrown;
}

const revisionOf = ({ kind, name }: Reference, plan?: Plan) =>
  plan?.workloads.find((one) => one.kind === kind && one.name === name)?.revision;

interface Props {
  workload: Reference;
  plain?: Plan;
  data?: Plan;
  /** The one that the user has chosen, if any. */
  revision?: number;
  difference: (to: number) => ComponentChildren;
  close: () => void;
}

function Undo({ workload, plain, data, revision, difference, close }: Props) {
  const [withData, setWithData] = useState(!plain);
  const [typed, setTyped] = useState("");
  const plan = withData ? data : plain, to = revisionOf(workload, plan); // what is shown, and nothing that comes later
  // The newest Checkpoint may be of an earlier update: with it, more would go back than the user has come for.
  const saved = revisionOf(workload, data), alike = saved === revisionOf(workload, plain);
  const run = async () => {
    await post(routeOf(workload), withData ? { withData, revision, checkpoint: plan?.checkpoint } : { revision: to });
    toast(withData ? `${workload.name} is stopped, and its volumes go back.` : `${workload.name} goes back to revision ${to ?? ""}.`);
    if (withData) void follow(workload, plan?.checkpoint ?? "");
  };
  const label = withData ? "Undo with data" : "Undo", disabled = withData && typed.trim() !== workload.name;
  return (
    <Dialog title={`Undo the update of ${workload.name}`} onClose={close} action={{ label, run, danger: withData, disabled }}>
      {plan && <Effects plan={plan} namespace={workload.namespace ?? ""} />}
      <p>
        The containers are replaced, and lose the files outside their volumes. No Compose file or Source is changed, so
        applying one brings its version back.
      </p>
      {to !== undefined && difference(to)}
      {plain && data && !alike && (
        <p class="soft">
          The data stays as it is. It was last saved <Ago time={data.takenAt} />, before an earlier update
          {saved !== undefined && <>: see <a href={`${linkTo(workload) ?? ""}/versions/${saved}`}>revision {saved}</a></>}.
        </p>
      )}
      {plain && data && alike && (
        <CheckField label="Take the data back too" value={withData} onValue={setWithData}
          hint={<>The volumes were saved <Ago time={data.takenAt} />, just before the update.</>} />
      )}
      {withData && data && (
        <>
          <Note tone="warn" title={`The data goes back to ${moment(data.takenAt ?? "")}`}>
            {data.served && "The application has served since, so its users may lose what they wrote. "}
            It restarts. What the volumes have now is kept for a while, under Kept data.
          </Note>
          <TypedName name={workload.name} value={typed} onValue={setTyped} />
        </>
      )}
    </Dialog>
  );
}

function Effects({ plan, namespace }: { plan: Plan; namespace: string }) {
  const alias = useAlias(namespace);
  return (
    <ul class="problem-effects">
      {plan.workloads.map(({ kind, name, revision, images = [], stopped }) => (
        <li key={`${kind}/${name}`}>
          <strong>{name}</strong> {stopped ? "came with the update, and is stopped" : `goes back to revision ${revision ?? ""}`}
          {images.map((image, i) => <div key={i}><code>{image}</code></div>)}
        </li>
      ))}
      {plan.claims?.map(({ name, fate }) => <li key={name}>Volume <strong>{alias(name)}</strong> {fates[fate]}</li>)}
      {plan.notes.map((note) => <li key={note}><Prose text={note} /></li>)}
    </ul>
  );
}

interface Checkpoint extends Stored {
  spec: { undo?: { id: string } };
  status?: { outcome?: { undone?: { id: string; refused?: string; left?: string[] } } };
}

/** Tells how the leader's undo has ended, on whichever page the user is by then. One that hangs becomes a problem. */
async function follow({ namespace, name }: Reference, checkpoint: string) {
  for (const end = Date.now() + 600_000; Date.now() < end; await pause(1000)) {
    const found = await read<Checkpoint>(pathOf(checkpoints, namespace, checkpoint)).catch(failureOf);
    if (found instanceof Error) {
      if (found.code === 0 || found.code >= 500) continue;
      if (found.code !== 401) toast(`The undo of ${name} cannot be followed: ${found.message}`, "warn");
      return;
    }
    const undone = found.status?.outcome?.undone;
    if (!undone || undone.id !== found.spec.undo?.id) continue;
    if (undone.refused) toast(`${name} was not undone: ${undone.refused}`, "bad");
    else if (undone.left?.length) toast(`The data of ${name} is back, but not all workloads: ${undone.left.join("; ")}`, "warn");
    else toast(`${name} is back with its earlier data.`);
    refresh();
    return;
  }
}
