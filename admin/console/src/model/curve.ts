// The geometry of a graph. A value of null was not measured.

import type { Metric } from "../api/site";

/** A graph shows at least so many steps. */
const fewest = 6;

/**
 * What a graph shows: the values from the first that was measured, so that a young application fills it, up to the
 * present one, which the samples lag behind. And the value at its top: the limit once the use is above a quarter of it.
 */
export function scale(metric: Pick<Metric, "values" | "now"> | undefined, limit = 0) {
  const all = metric ? [...metric.values, metric.now] : [];
  const first = all.findIndex((value) => value !== null);
  const values = all.slice(Math.max(0, Math.min(first, all.length - fewest)));
  const peak = Math.max(0, ...values.map((value) => value ?? 0));
  return { values, top: peak > limit / 4 && peak <= limit ? limit : 1.2 * peak };
}

/** SVG paths in a box of 100 by 100: the line, and the area below it. Both have gaps where nothing was measured. */
export function outline(values: (number | null)[], top: number) {
  const runs: [x: string, y: string][][] = [];
  values.forEach((value, i) => {
    if (value === null) return;
    if ((values[i - 1] ?? null) === null) runs.push([]);
    runs.at(-1)?.push([((100 * i) / Math.max(1, values.length - 1)).toFixed(1), (100 - (100 * value) / (top || 1)).toFixed(1)]);
  });
  const path = (run: string[][]) => `M${run.join("L")}h0`; // h0 draws a lone value as a dot
  return { line: runs.map(path).join(""), area: runs.map((run) => `${path(run)}V100H${run[0]?.[0] ?? 0}z`).join("") };
}
