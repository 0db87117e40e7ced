// Restoring and discarding kept data.

import { useState } from "preact/hooks";
import { post, remove, url } from "../../api/client";
import { usePlan } from "../../api/plan";
import { refresh } from "../../api/poll";
import { bytes, moment } from "../../model/format";
import { inProject } from "../../model/volumes";
import { confirmThen, openDialog } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { TextField } from "../../ui/form";
import { Note, Prose } from "../../ui/notes";
import { toast } from "../../ui/toast";
import { nameFault, split } from "./model";
import { Planned, type Closing } from "./dialogs";
import { restorePoint } from "./restore";
import type { Kept } from "./types";

const claimOf = (kept: Kept) => split(kept.claim)[1] || kept.name;

export const nameOf = (kept: Kept) => inProject(kept.alias) ?? claimOf(kept);

export const asOf = (kept: Kept) => kept.at ?? kept.since;

/** `all` has the data that was kept together with it. */
export function restoreKept(kept: Kept, all: Kept[]) {
  const [namespace] = split(kept.claim);
  const claims = [...new Set([kept, ...all.filter(({ id }) => id === kept.id)].map(claimOf))]; // the first is proposed
  const aliases = Object.fromEntries(all.flatMap((k) => (k.alias && k.id === kept.id ? [[claimOf(k), k.alias] as const] : [])));
  if (namespace && kept.kind !== "snapshot") restorePoint({ point: { namespace, name: `kept/${kept.id}`, claims, aliases } });
  else openDialog((close) => <RestoreUnclaimed kept={kept} close={close} />);
}

/** Data without a known claim is no restore point. It can only become a new claim. */
function RestoreUnclaimed({ kept, close }: Closing & { kept: Kept }) {
  const [namespace, setNamespace] = useState(split(kept.claim)[0] || "default");
  const [as, setAs] = useState("restored"), fault = nameFault(as);
  const path = url`/rookery/v1/kept/${kept.id}/restore`, request = { claim: kept.claim, as: `${namespace}/${as}` };
  const plan = usePlan<{ notes: string[] }>(path, fault ? null : request);
  return (
    <Dialog title={`Restore ${nameOf(kept)}`} onClose={close}
      action={{ label: "Restore", run: () => post(path, request), disabled: !plan.value }}>
      <p>A new claim gets the files as of {moment(asOf(kept))}, which are kept on {kept.peers.join(" and ")}.</p>
      <TextField label="Namespace" value={namespace} onValue={setNamespace} />
      <TextField label="New claim" value={as} onValue={setAs} error={fault} />
      {!fault && <Planned plan={plan}>{({ notes }) => notes.map((n) => <p key={n}><Prose text={n} /></p>)}</Planned>}
    </Dialog>
  );
}

/** `group` is all data with its ID, which goes together. Who has seen the files, and is told their `loss`, types no name. */
export function discardKept(kept: Kept, group: Kept[], loss?: string) {
  confirmThen({
    title: `Discard the kept data of ${nameOf(kept)}?`, action: "Discard", danger: true, typed: loss ? undefined : nameOf(kept),
    body: (
      <Note tone="bad" title="This is deleted for good, and cannot be restored">
        {group.map((k) => `${k.alias ?? (k.claim || k.name)} as of ${moment(asOf(k))}${k.bytes ? ` (${bytes(k.bytes)})` : ""}`)
          .join("\n")}
        {loss && <p>{loss}</p>}
      </Note>
    ),
    run: async () => {
      await remove(url`/rookery/v1/kept/${kept.id}`);
      toast(`The kept data of ${nameOf(kept)} is deleted on ${kept.peers.join(" and ")}.`);
      refresh();
    },
  });
}
