// The namespace that something is deployed to, which may be a new one.

import { useState } from "preact/hooks";
import * as kinds from "../../api/kinds";
import { useRights, type Rights } from "../../api/rights";
import { useNamespaces } from "../../frame/namespaces";
import { choose, namespace as shown } from "../../frame/place";
import { SelectField, TextField } from "../../ui/form";
import { nameError } from "./names";

export interface Target {
  /** Empty while a new one has no name. */
  name: string;
  isNew: boolean;
  /** The user has chosen it, or may create no other. */
  fixed: boolean;
  rights: Rights;
  /** For TargetField. */
  field: { options: (readonly [string, string])[]; chosen: string; choose: (name: string) => void; type: (name: string) => void };
}

/** No namespace has this name. */
const fresh = "+";

const isSystem = (name: string) => name.startsWith("kube-");

/**
 * It begins as the namespace that lists show, or as `default`. With `wanted` it begins as a new one, which is called `suggested`
 * until the user types a name. "own" also leaves out `default`.
 */
export function useTarget(suggested: string, wanted?: "new" | "own"): Target {
  const all = (useNamespaces() ?? []).filter((name) => !isSystem(name) && !(wanted === "own" && name === "default"));
  const mayCreate = useRights("").may("create", kinds.namespaces);
  const [picked, setPicked] = useState<string>();
  const [typed, setTyped] = useState<string>();
  const usual = [shown.value, "default"].find((name) => all.includes(name)) ?? all[0] ?? "";
  const chosen = picked ?? (mayCreate && (wanted !== undefined || usual === "") ? fresh : usual);
  const name = chosen === fresh ? (typed ?? suggested).trim() : chosen;
  const isNew = chosen === fresh && !all.includes(name);
  const options = [...all.map((n) => [n, n] as const), ...(mayCreate ? [[fresh, "A new namespace…"] as const] : [])];
  const fixed = chosen !== fresh || typed !== undefined;
  return { name, isNew, fixed, rights: useRights(isNew ? "" : name), field: { options, chosen, choose: setPicked, type: setTyped } };
}

export function TargetField({ target: { name, isNew, field }, hint }: { target: Target; hint?: string }) {
  return (
    <>
      <SelectField label="Namespace" hint={hint} value={field.chosen} onValue={field.choose} options={field.options} />
      {field.chosen === fresh && (
        <TextField label="Name of the new namespace" required value={name} onValue={field.type} error={nameError(name)}
          hint={!isNew && "This one exists, and is used."} />
      )}
    </>
  );
}

/** Throws unless the target has a valid name. */
export function checkTarget({ name }: Target): void {
  if (name === "" || nameError(name)) throw new Error("Give the namespace a name of lower-case letters, digits and dashes.");
}

/** Has lists show what was deployed. */
export function reveal(name: string): void {
  if (shown.value !== "") choose(name);
}

/** What has to be applied before the objects of the target. */
export const namespaceObjects = ({ name, isNew }: Target) => (isNew ? [{ apiVersion: "v1", kind: "Namespace", metadata: { name } }] : []);
