// Restoring and discarding kept data.

import { useState } from "preact/hooks";
import { post, remove, url } from "../../api/client";
import { usePlan } from "../../api/plan";
import { bytes, moment } from "../../model/format";
import { confirmThen, openDialog, TypedName } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { Segments, TextField } from "../../ui/form";
import { Note, Prose } from "../../ui/notes";
import { toast } from "../../ui/toast";
import { nameFault, split } from "./model";
import { Planned, type Closing } from "./dialogs";
import type { Kept } from "./types";

export const nameOf = (kept: Kept) => split(kept.claim)[1] || kept.name;

export const asOf = (kept: Kept) => kept.at ?? kept.since;

interface Plan {
  created: string[];
  replaced: string[];
  notes: string[];
}

export function restoreKept(kept: Kept) {
  openDialog((close) => <RestoreKept kept={kept} close={close} />);
}

function RestoreKept({ kept, close }: Closing & { kept: Kept }) {
  const name = nameOf(kept), [own] = split(kept.claim), ofClaim = own !== "" && kept.kind !== "snapshot";
  const [way, setWay] = useState<"own" | "new">(ofClaim ? "own" : "new");
  const [namespace, setNamespace] = useState(own || "default");
  const [as, setAs] = useState(own ? `${name}-restored` : "restored");
  const [typed, setTyped] = useState("");
  const fault = way === "new" ? nameFault(as) : undefined, path = url`/rookery/v1/kept/${kept.id}/restore`;
  const request = way === "own" ? {} : { claim: kept.claim, as: `${namespace}/${as}` };
  const plan = usePlan<Plan>(path, fault ? null : request), replace = plan.value?.replaced ?? [];
  const danger = replace.length > 0, disabled = !plan.value || (danger && typed.trim() !== name);
  return (
    <Dialog title={`Restore ${name}`} onClose={close}
      action={{ label: danger ? "Replace the data" : "Restore", run: () => post(path, { ...request, replace }),
        danger, disabled }}>
      <p>The files as of {moment(asOf(kept))}, which are kept on {kept.peers.join(" and ")}.</p>
      {ofClaim && (
        <Segments label="Restore as" value={way}
          onValue={setWay} options={[["own", "Under its name"], ["new", "As a new claim"]]} />
      )}
      {!own && <TextField label="Namespace" value={namespace} onValue={setNamespace} />}
      {way === "new" && <TextField label="New claim" value={as} onValue={setAs} error={fault} />}
      {!fault && <Planned plan={plan}>{(value) => <Effects plan={value} />}</Planned>}
      {danger && <TypedName name={name} value={typed} onValue={setTyped} />}
    </Dialog>
  );
}

function Effects({ plan: { created, replaced, notes } }: { plan: Plan }) {
  return (
    <>
      {created.length > 0 && <Note tone="idle" title={`This creates ${created.join(", ")}`} />}
      {replaced.length > 0 && (
        <Note tone="warn" title={`This replaces the data of ${replaced.join(", ")}`}>
          The replaced data is kept for 30 days, and then deleted.
        </Note>
      )}
      {notes.map((note) => <p key={note}><Prose text={note} /></p>)}
    </>
  );
}

/** `group` is all data with its ID, which goes together. */
export function discardKept(kept: Kept, group: Kept[]) {
  confirmThen({
    title: `Discard the kept data of ${nameOf(kept)}?`, action: "Discard", typed: nameOf(kept),
    body: (
      <Note tone="bad" title="This is deleted for good, and cannot be restored">
        {group.map((k) => `${k.claim || k.name} as of ${moment(asOf(k))}${k.bytes ? ` (${bytes(k.bytes)})` : ""}`)
          .join("\n")}
      </Note>
    ),
    run: async () => {
      await remove(url`/rookery/v1/kept/${kept.id}`);
      toast(`The kept data of ${nameOf(kept)} is deleted on ${kept.peers.join(" and ")}.`);
    },
  });
}
