// The button that cures a problem. What it does is loaded when it is pressed.

import { noQuorum } from "../../api/heartbeat";
import * as kinds from "../../api/kinds";
import { useRights, type Rights } from "../../api/rights";
import type { Problem, Reference } from "../../api/site";
import { Button } from "../../ui/button";

export const checkpoints = kinds.kind("rookery.io/v1", "Checkpoint", "checkpoints");

/** The kinds that a cure deletes. */
export const deletable: Record<string, kinds.Kind | undefined> = { Pod: kinds.pods, Job: kinds.jobs, Checkpoint: checkpoints };

type Check = (rights: Rights, object: Reference) => boolean;

const patches = (kind: kinds.Kind): Check => ({ may }, { name }) => may("patch", kind, { name });

/** Whether the user may ask for an action of package admin/adminapi. */
const allowed = {
  "undo": ({ may }, { kind, name }) => may("patch", { group: "apps", resource: `${kind.toLowerCase()}s` }, { name }),
  "undo-with-data": ({ may }) => may("update", checkpoints),
  "retry": ({ may }) => may("update", kinds.replicaSets),
  "run": ({ may }) => may("create", kinds.jobs),
  "start": ({ may }) => may("create", kinds.pods, { subresource: "start" }),
  "delete": ({ may }, { kind, name }) => !!deletable[kind] && may("delete", deletable[kind], { name }),
  "grow": patches(kinds.claims),
  "promote": ({ may }) => may("patch", { group: "", resource: "persistentvolumes" }),
  "uncordon": patches(kinds.nodes),
  "rebalance": ({ admin }) => admin,
  "sync": patches(kinds.sources),
  "sync-retry": patches(kinds.sources),
  "resume": patches(kinds.sources),
} satisfies Record<string, Check>;

export type CureAction = keyof typeof allowed;

const known = (action: string): action is CureAction => Object.hasOwn(allowed, action);

/** The button that cures a problem, if there is one and the user may press it. */
export function Cure({ problem: { cure, object, ended } }: { problem: Problem }) {
  const target = cure?.object ?? object;
  if (!cure || !target || ended || noQuorum.value || !known(cure.action)) return null;
  return <CureButton action={cure.action} label={cure.label} target={target} />;
}

function CureButton({ action, label, target }: { action: CureAction; label: string; target: Reference }) {
  const rights = useRights(action === "promote" ? "" : target.namespace ?? ""); // a PersistentVolume is in none
  if (!allowed[action](rights, target)) return null;
  const cure = async () => { await (await import("./remedies")).remedies[action](target); };
  const name = label.endsWith(` ${target.name}`) ? label : `${label}: ${target.name}`;
  return <Button small label={name} onClick={cure}>{label}</Button>;
}
