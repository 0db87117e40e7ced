// Deletes an object of any kind.

import type { ComponentChildren } from "preact";
import { remove } from "../../api/client";
import { pathOf, type Kind, type Stored } from "../../api/kinds";
import { idOf } from "../../editor/discovery";
import { ManagedNote } from "../../editor/managed";
import { confirmThen } from "../../ui/confirm";
import { toast } from "../../ui/toast";

/** What is lost with an object, for the kinds whose name has to be typed. */
const losses = new Map(Object.entries({
  namespaces: "Everything in it is deleted too: applications, Secrets, and claims with their data.",
  persistentvolumeclaims:
    "Its volume goes with it, unless that has the reclaim policy Retain. The data is kept for a day by default.",
  persistentvolumes: "Its data is deleted on all machines, unless its reclaim policy is Retain.",
  secrets: "Its values are lost, and pods that need it no longer start.",
  nodes: "This deletes only the Node object, and its pods. To take a machine out of the site, use Remove on its page.",
  "volumesnapshots.snapshot.storage.k8s.io": "The snapshot's data is deleted, unless its deletion policy is Retain.",
  "volumesnapshotcontents.snapshot.storage.k8s.io":
    "The snapshot's data is deleted, unless its deletion policy is Retain.",
  "checkpoints.rookery.io": "Its snapshots are deleted too, and its update can no longer be undone with the data.",
  "customresourcedefinitions.apiextensions.k8s.io": "All objects of this kind are deleted too, in every namespace.",
  "statefulsets.apps":
    "Its pods are deleted too. So are its claims and their data, if its retention policy has whenDeleted: Delete.",
}));

/** The API refuses to delete the cluster's own namespaces. */
export const isPermanent = (kind: Kind, name: string) =>
  idOf(kind) === "namespaces" && ["default", "kube-system", "kube-public"].includes(name);

interface Doomed {
  namespace: string;
  name: string;
  /** With it, an object that has taken this one's name meanwhile is not deleted. */
  metadata?: Stored["metadata"];
}

/** Asks, and then deletes the object and what it owns. `more` is shown in the dialog. */
export function removeObject(
  kind: Kind, { namespace, name, metadata }: Doomed, then?: () => void, more?: ComponentChildren,
): void {
  const loss = losses.get(idOf(kind));
  confirmThen({
    title: `Delete ${kind.kind} ${name}?`, action: "Delete", danger: true, typed: loss && name,
    body: (
      <>
        <p>
          {namespace && <>It is in the namespace <strong>{namespace}</strong>. </>}
          {loss ?? "What it owns is deleted too. This cannot be undone."}
        </p>
        {more}
        {metadata && <ManagedNote deleting object={{ metadata }} />}
      </>
    ),
    run: async () => {
      await remove(pathOf(kind, namespace, name), {
        propagationPolicy: "Background", preconditions: { uid: metadata?.uid },
      });
      toast(`Deleted ${kind.kind} ${name}`);
      then?.();
    },
  });
}
