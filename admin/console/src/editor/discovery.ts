// The kinds that the API serves.

import { read } from "../api/client";
import type { Kind } from "../api/kinds";
import type { Live } from "../api/live";
import { useRepeated } from "../api/poll";

export interface Served extends Kind {
  verbs: string[];
  shortNames: string[];
}

interface Resource {
  resource: string;
  responseKind?: { kind: string };
  scope: string;
  verbs?: string[] | null;
  shortNames?: string[];
}

interface Groups {
  items: { metadata: { name?: string }; versions?: { version: string; resources?: Resource[] }[] }[];
}

const accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

/** RESOURCE.GROUP, as in kubectl and in the console's addresses. */
export const idOf = ({ resource, group }: Kind) => (group ? `${resource}.${group}` : resource);

/** Every kind in every version, the preferred version first. */
export async function discover(signal?: AbortSignal): Promise<Served[]> {
  const lists = await Promise.all(["/api", "/apis"].map((path) => read<Groups>(path, { accept, signal })));
  return lists.flatMap((list) => list.items).flatMap(({ metadata: { name: group = "" }, versions = [] }) =>
    versions.flatMap(({ version, resources = [] }) =>
      resources.map(({ resource, responseKind, scope, verbs, shortNames = [] }) =>
        ({
          group, version, resource, kind: responseKind?.kind ?? "", namespaced: scope === "Namespaced",
          verbs: verbs ?? [], shortNames,
        }))));
}

/** Every kind once, in its preferred version. */
export function useKinds(): Live<Served[]> {
  return useRepeated("discovery", 15, async (signal) => {
    const all = await discover(signal);
    return all.filter((one, i) => all.findIndex((other) => idOf(other) === idOf(one)) === i);
  });
}
