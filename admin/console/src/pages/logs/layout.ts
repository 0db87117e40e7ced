// Where lines are in a log of which only the visible part is drawn. The font is monospaced, so this is arithmetic.
import type { Line } from "./lines";

/** The row at which each line begins, and after these the number of all rows. Infinity columns: no wrapping. */
export function rowStarts(lines: readonly Line[], columns: number): Uint32Array {
  const starts = new Uint32Array(lines.length + 1);
  let row = 0;
  lines.forEach((line, i) => {
    starts[i + 1] = row += Math.max(1, Math.ceil(line.width / columns));
  });
  return starts;
}

/** The index of the line that has this row; of the first or the last line for a row outside. */
export function lineAt(starts: Uint32Array, row: number): number {
  let low = 0, high = starts.length - 2;
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if ((starts[middle] ?? 0) <= row) low = middle;
    else high = middle - 1;
  }
  return low;
}
