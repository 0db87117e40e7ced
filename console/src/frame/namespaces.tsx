// The list of namespaces at the top of every page.

import { Layers } from "lucide-preact";
import { useEffect } from "preact/hooks";
import * as kinds from "../api/kinds";
import { useRights } from "../api/rights";
import { user } from "../api/session";
import { useList } from "../api/watch";
import { byText } from "../model/format";
import { choose, namespace } from "./place";

/** The namespaces that the user can look at; undefined until they are known. */
export function useNamespaces(): string[] | undefined {
  const { may, known } = useRights("");
  const listed = useList(kinds.namespaces, may("list", kinds.namespaces) ? "" : null);
  if (!known) return undefined;
  if (!may("list", kinds.namespaces) || (listed.failure && !listed.value)) return user.value?.namespaces ?? [];
  return listed.value?.map((n) => n.metadata.name).sort(byText);
}

interface Choice {
  names: string[];
  /** Whether the user may see all namespaces at once. */
  all: boolean;
  known: boolean;
  /** Whether pages can show the chosen namespace. */
  valid: boolean;
}

/** What can be chosen. If the chosen namespace is gone, or is not this user's, it chooses another. */
export function useNamespaceChoice(): Choice {
  const listed = useNamespaces();
  const all = useRights("").may("list", kinds.pods);
  const chosen = namespace.value;
  const valid = chosen === "" ? all : listed?.includes(chosen) ?? all;
  const other = all ? "" : listed?.[0];
  useEffect(() => { if (listed && !valid && other !== undefined) choose(other); }, [listed, valid, other]);
  return { names: listed ?? [], all, valid, known: listed !== undefined && other === undefined };
}

export function NamespaceList({ choice: { names, all } }: { choice: Choice }) {
  return (
    <label class="namespace-list">
      <Layers size={16} aria-hidden />
      <select aria-label="Show namespace" value={namespace.value} onChange={(event) => { choose(event.currentTarget.value); }}>
        {all && <option value="">All namespaces</option>}
        {names.map((name) => <option key={name} value={name}>{name}</option>)}
      </select>
    </label>
  );
}
