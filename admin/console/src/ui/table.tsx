import { ArrowDown, ArrowUp, Search } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { byText } from "../model/format";
import { Button } from "./button";
import "./table.css";

export interface Column<T> {
  /** Empty for the column of buttons. */
  title: string;
  cell: (row: T) => ComponentChildren;
  /** What a click on the title sorts by. */
  sort?: (row: T) => string | number;
  /** It is aligned to the right. */
  numeric?: boolean;
  /** It is left out on a phone. */
  minor?: boolean;
}

interface Props<T> {
  label: string;
  /** Those that are false are left out. The first names the row. */
  columns: (Column<T> | false)[];
  rows: readonly T[];
  rowKey: (row: T) => string;
  /** Shown when there are no rows. */
  empty: ComponentChildren;
}

/** So many rows are drawn at first, and as many more at each click. */
const page = 100;

/** A table, for a flush Card. On a phone each row is a block. */
export function Table<T>({ label, columns: offered, rows, rowKey, empty }: Props<T>) {
  const [order, setOrder] = useState({ title: "", sign: 1 });
  const [shown, setShown] = useState(page);
  if (rows.length === 0) return <>{empty}</>;
  const columns = offered.filter((column) => column !== false);
  const by = columns.find((column) => column.title === order.title)?.sort;
  const sorted = by ? rows.toSorted((a, b) => order.sign * compare(by(a), by(b))) : rows;
  const classOf = ({ title, numeric, minor }: Column<T>) => `${title ? "" : "buttons"} ${numeric ? "numeric" : ""} ${minor ? "minor" : ""}`;
  const head = (column: Column<T>) => {
    const { title, sort } = column, sign = sort && title === order.title ? order.sign : 0, Arrow = sign > 0 ? ArrowUp : ArrowDown;
    return (
      <th key={title} class={classOf(column)} aria-sort={sign ? (sign > 0 ? "ascending" : "descending") : undefined}>
        {sort ? (
          <button type="button" onClick={() => { setOrder({ title, sign: -sign || 1 }); }}>
            {title}{!!sign && <Arrow size={12} aria-hidden />}
          </button>
        ) : title || <span class="hidden-text">Actions</span>}
      </th>
    );
  };
  return (
    <div class="table" role="group" aria-label={label} tabIndex={0}>
      <table aria-label={label}>
        <thead><tr>{columns.map(head)}</tr></thead>
        <tbody>
          {sorted.slice(0, shown).map((row) => (
            <tr key={rowKey(row)}>
              {columns.map((c) => <td key={c.title} class={classOf(c)} data-title={c.title}><div>{c.cell(row)}</div></td>)}
            </tr>
          ))}
        </tbody>
      </table>
      {rows.length > shown && (
        <div class="table-more soft">
          {shown} of {rows.length} <Button small onClick={() => { setShown(shown + page); }}>Show more</Button>
        </div>
      )}
    </div>
  );
}

const compare = (a: string | number, b: string | number) =>
  (typeof a === "number" && typeof b === "number" ? a - b : byText(String(a), String(b)));

/** A field that narrows a list; see `matches`. */
export function Filter({ label, value, onValue }: { label: string; value: string; onValue: (value: string) => void }) {
  return (
    <label class="filter">
      <Search size={15} aria-hidden />
      <input type="search" aria-label={label} placeholder={label} value={value}
        onInput={(event) => { onValue(event.currentTarget.value); }} />
    </label>
  );
}

/** Whether each word of a filter is in one of the texts, in any case. */
export function matches(filter: string, ...texts: (string | undefined)[]): boolean {
  const all = texts.join(" ").toLowerCase();
  return filter.toLowerCase().split(/\s+/).every((word) => all.includes(word));
}

/** The first cell of a row: a name that is a link, and a line below it. */
export function Name({ href, sub, children }: { href?: string; sub?: ComponentChildren; children: ComponentChildren }) {
  return (
    <div class="name">
      {href ? <a href={href}>{children}</a> : <strong>{children}</strong>}{sub && <span class="soft small">{sub}</span>}
    </div>
  );
}
