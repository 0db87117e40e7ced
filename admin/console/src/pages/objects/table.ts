// Lists objects as the server's Table, the one that `kubectl get` prints.

import { read } from "../../api/client";
import { pathOf, type Kind, type Stored } from "../../api/kinds";
import type { Live } from "../../api/live";
import { useRepeated } from "../../api/poll";
import { user } from "../../api/session";
import { byText } from "../../model/format";

export interface Heading {
  name: string;
  /** Above 0 for the columns of `-o wide`. */
  priority?: number;
}

export interface Row {
  namespace: string;
  name: string;
  /** By the name of their column. */
  cells: Map<string, string>;
  /** Absent for Secrets. */
  metadata?: Stored["metadata"];
}

export interface Listing {
  headings: Heading[];
  rows: Row[];
}

interface Table {
  columnDefinitions?: Heading[] | null;
  rows?: { cells: unknown[]; object?: Pick<Stored, "metadata"> | null }[] | null;
}

const accept = "application/json;as=Table;v=v1;g=meta.k8s.io";

const textOf = (cell: unknown) =>
  (typeof cell === "string" ? cell.replace(/^<none>$/, "") : cell == null ? "" : JSON.stringify(cell));

/**
 * The objects of a kind in a namespace, or in all if it is empty; null asks for nothing.
 *
 * Even the metadata of a Secret can have its values, in kubectl's annotation. So Secrets are listed without it, and
 * as a row then does not say its namespace, one namespace at a time.
 */
export function useListing(kind: Kind, namespace: string | null): Live<Listing> {
  const secret = kind.group === "" && kind.resource === "secrets";
  const spaces = secret && namespace === "" ? user.value?.namespaces ?? [] : [namespace ?? ""];
  const key = namespace === null ? null : `table ${pathOf(kind)} ${spaces.join()}`;
  return useRepeated(key, 5 + spaces.length / 2, async (signal) => {
    const listings = await Promise.all(spaces.map(async (space) =>
      listingOf(
        await read<Table>(`${pathOf(kind, space)}?includeObject=${secret ? "None" : "Metadata"}`, { accept, signal }),
        space,
      )));
    const rows = listings.flatMap((listing) => listing.rows)
      .sort((a, b) => byText(a.namespace, b.namespace) || byText(a.name, b.name));
    return { headings: listings[0]?.headings ?? [], rows };
  });
}

function listingOf(table: Table, namespace: string): Listing {
  const headings = table.columnDefinitions ?? [];
  const rows = (table.rows ?? []).map(({ cells, object }) => ({
    namespace: object?.metadata.namespace ?? namespace,
    name: object?.metadata.name ?? textOf(cells[0]),
    cells: new Map(headings.map(({ name }, i) => [name, textOf(cells[i])])),
    metadata: object?.metadata,
  }));
  return { headings, rows };
}

const units: Record<string, number> = { s: 1, m: 60, h: 3600, d: 86_400, y: 365 * 86_400 };

/** The seconds in an age as the server prints it, such as "2d3h"; undefined for any other text. */
export function secondsIn(cell: string): number | undefined {
  if (!/^(\d+[smhdy])+$/.test(cell)) return undefined;
  return [...cell.matchAll(/(\d+)(\w)/g)].reduce((sum, [, n, unit = ""]) => sum + Number(n) * (units[unit] ?? 0), 0);
}
