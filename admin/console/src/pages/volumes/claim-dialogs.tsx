// Growing and deleting a claim.

import { useState } from "preact/hooks";
import { merge, remove } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { useUsage } from "../../api/site";
import { useObject } from "../../api/watch";
import { go, place } from "../../frame/place";
import { bytes, quantity, sizeOf } from "../../model/format";
import { borrowersOf, folderOf } from "../../model/volumes";
import { TypedName } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { TextField } from "../../ui/form";
import { Note } from "../../ui/notes";
import { toast } from "../../ui/toast";
import { persistentVolumes } from "./api";
import { asQuantity, fate, isInUse, makerOf, requestOf, sizeFault, type Holding } from "./model";
import { UsedBy } from "./parts";
import type { ClaimDialog } from "./dialogs";

export const GrowClaim: ClaimDialog = ({ holding: { namespace, name, alias, claim, volume, used }, close }) => {
  const now = requestOf(claim), manager = makerOf(claim);
  const [text, setText] = useState(asQuantity(2 * now));
  const storage = sizeOf(text.trim()), fault = sizeFault(storage, now);
  const disk = useUsage("", { of: "nodes", since: "5m" }).value?.nodes?.find((node) => node.name === volume?.peer)?.disk?.capacity;
  const run = async () => {
    const { resourceVersion } = claim.metadata;
    await merge(kinds.pathOf(kinds.claims, namespace, name),
      { metadata: { resourceVersion }, spec: { resources: { requests: { storage } } } });
    toast(`${alias} grows to ${storage}.`);
  };
  return (
    <Dialog title={`Grow ${alias}`} onClose={close} action={{ label: "Grow", run, disabled: !!fault }}>
      <p>It has {bytes(now)}{used !== undefined && `, of which ${bytes(used)} are used`}. Its pods keep running.</p>
      <TextField label="New size" value={text} onValue={setText} error={fault} hint="It cannot shrink again." />
      {!!disk && (quantity(storage) ?? 0) > disk && <Note tone="warn">The whole disk of {volume?.peer} has only {bytes(disk)}.</Note>}
      {manager && <Note tone="warn">This claim comes from {manager}. Set the same size there.</Note>}
    </Dialog>
  );
};

export const DeleteClaim: ClaimDialog = (props) => {
  const { holding, close } = props, cure = borrowersOf(holding.claim).length > 0 ? "Take down" : "Stop or delete";
  if (!isInUse(holding)) return <DeleteUnused {...props} />;
  // The API would take the deletion, which cannot be called off, and carry it out when the pod next restarts.
  return (
    <Dialog title={`${holding.alias} is in use`} onClose={close}>
      <p>{cure} <UsedBy holding={holding} /> first. Then the volume can be deleted.</p>
    </Dialog>
  );
};

const DeleteUnused: ClaimDialog = ({ holding, close }) => {
  const { namespace, name, alias, claim, used } = holding;
  const [typed, setTyped] = useState("");
  const run = async () => {
    await remove(kinds.pathOf(kinds.claims, namespace, name), { preconditions: { uid: claim.metadata.uid } });
    toast(`${alias} is deleted.`);
    if (place.peek().parts[0] === "volume") go("#/volumes");
  };
  const volume = claim.spec?.volumeName, readable = useRights("").may("list", persistentVolumes);
  return (
    <Dialog title={`Delete ${alias}?`} onClose={close}
      action={{ label: "Delete", run, danger: true, disabled: typed.trim() !== alias }}>
      <p>This deletes the claim in the namespace {namespace}{!!used && `, with ${bytes(used)} of files`}.</p>
      {readable && volume ? <FateByPolicy holding={holding} volume={volume} /> : <Fate holding={holding} />}
      <Consequences holding={holding} />
      <TypedName name={alias} value={typed} onValue={setTyped} />
    </Dialog>
  );
};

function Fate({ holding, policy }: { holding: Holding; policy?: string }) {
  const { kept, text } = fate(holding, policy);
  return <Note tone={kept ? "idle" : "bad"}>{text}</Note>;
}

function FateByPolicy({ holding, volume }: { holding: Holding; volume: string }) {
  const policy = useObject(persistentVolumes, "", volume).value?.spec?.persistentVolumeReclaimPolicy;
  return <Fate holding={holding} policy={policy} />;
}

function Consequences({ holding }: { holding: Holding }) {
  const { claim, applications, pods } = holding, manager = makerOf(claim), folder = folderOf(claim);
  return (
    <>
      {folder && <p>{folder.where} stays, with the current data.</p>}
      {applications.length > 0 && (
        <p><UsedBy holding={holding} /> names this claim. Its next pod will not start, or will get an empty volume.</p>
      )}
      {pods.length > 0 && <p>The claim stays until its finished pods are deleted: {pods.map((p) => p.name).join(", ")}.</p>}
      {manager && <p>It comes from {manager}, which may create it again, empty.</p>}
    </>
  );
}
