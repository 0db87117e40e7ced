import { read, url } from "../../api/client";
import type { Item } from "./rank";

interface Discovery {
  items: {
    metadata: { name?: string };
    versions: { resources?: { resource: string; responseKind?: { kind: string }; verbs: string[]; shortNames?: string[] }[] }[];
  }[];
}

const accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

/** The kinds that the cluster serves and that can be listed. */
export async function served(signal: AbortSignal): Promise<Item[]> {
  const lists = await Promise.all(["/api", "/apis"].map((path) => read<Discovery>(path, { accept, signal })));
  return lists.flatMap((list) => list.items).flatMap(({ metadata: { name: group }, versions }) =>
    (versions[0]?.resources ?? []).filter((r) => r.verbs.includes("list")).map(({ resource, responseKind, shortNames = [] }): Item => ({
      group: "Kinds", name: responseKind?.kind ?? resource, detail: group, words: [resource, ...shortNames].join(" "),
      href: url`#/objects/${group ? `${resource}.${group}` : resource}`,
    })));
}
