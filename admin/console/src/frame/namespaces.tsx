// The list of namespaces at the top of every page.

import { Layers } from "lucide-preact";
import { useEffect } from "preact/hooks";
import { user } from "../api/session";
import { choose, namespace } from "./place";

/** The namespaces that the user can look at; undefined if nobody has signed in. */
export const useNamespaces = () => user.value?.namespaces;

/** Whether pages can show the chosen namespace. When that is deleted, or is not this user's, another is chosen. */
export function useNamespaceChoice(): boolean {
  const { namespaces = [], everywhere = false } = user.value ?? {};
  const valid = everywhere || namespaces.includes(namespace.value);
  const listed = namespaces.join();
  // It does not follow the choice itself: a namespace that the user has just made is chosen before it is listed.
  useEffect(() => {
    const choices = (everywhere ? [""] : []).concat(listed.split(","));
    if (!choices.includes(namespace.peek())) choose(choices[0] ?? "");
  }, [listed, everywhere, valid]);
  return valid;
}

export function NamespaceList() {
  const { namespaces = [], everywhere } = user.value ?? {};
  return (
    <label class="namespace-list">
      <Layers size={16} aria-hidden />
      <select aria-label="Show namespace" value={namespace.value} onChange={(event) => { choose(event.currentTarget.value); }}>
        {everywhere && <option value="">All namespaces</option>}
        {namespaces.map((name) => <option key={name} value={name}>{name}</option>)}
      </select>
    </label>
  );
}
