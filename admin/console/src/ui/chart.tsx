// Graphs of the use over time.

import { useState } from "preact/hooks";
import type { Metric, Usage } from "../api/site";
import { outline, scale } from "../model/curve";
import "./chart.css";

interface Props {
  title: string;
  metric: Metric | undefined;
  usage: Pick<Usage, "end" | "stepSeconds">;
  format: (value: number) => string;
  /** A limit, drawn as a line if the use comes near it. */
  limit?: number;
}

const clock = (ms: number) => new Date(ms).toLocaleTimeString(undefined, { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });

/** A graph with its present value. Pointing at it shows the value of that time. */
export function Chart({ title, metric, usage, format, limit }: Props) {
  const [pointed, setPointed] = useState<number>();
  const { values, top } = scale(metric, limit);
  const last = values.length - 1;
  const timeOf = (i: number) => clock(Date.parse(usage.end) - (last - 1 - i) * usage.stepSeconds * 1000);
  const value = pointed === undefined ? metric?.now : values[pointed];
  const point = (event: PointerEvent & { currentTarget: HTMLElement }) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    setPointed(Math.max(0, Math.min(last, Math.round(((event.clientX - left) / width) * last))));
  };
  const summary = metric && `peak ${format(metric.peak)}${limit ? ` of ${format(limit)}` : ""}`;
  return (
    <figure class="chart">
      <figcaption>
        <span class="soft">{title}</span>
        <strong class="number">{typeof value === "number" ? format(value) : "–"}</strong>
        <span class="soft small">{pointed === undefined ? summary : pointed === last ? "now" : `at ${timeOf(pointed)}`}</span>
      </figcaption>
      {metric && values.some((v) => v !== null) ? (
        <>
          <div class="chart-area" role="img" aria-label={`${title} since ${timeOf(0)}: mean ${format(metric.mean)}, ${summary ?? ""}`}
            onPointerMove={point} onPointerLeave={() => { setPointed(undefined); }}>
            <Curve values={values} top={top} />
            <span class="chart-top soft">{format(top)}</span>
            {!!limit && limit <= top && <div class="chart-limit" style={{ bottom: `${(100 * limit) / top}%` }} />}
            {pointed !== undefined && <div class="chart-cursor" style={{ left: `${(100 * pointed) / last}%` }} />}
          </div>
          <div class="chart-times soft" aria-hidden><span>{timeOf(0)}</span><span>{timeOf(last / 2)}</span><span>now</span></div>
        </>
      ) : <div class="chart-none soft small">Nothing is measured yet. Use is sampled once a minute.</div>}
    </figure>
  );
}

function Curve({ values, top }: { values: (number | null)[]; top: number }) {
  const { line, area } = outline(values, top);
  return <svg class="curve" viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden><path d={area} /><path d={line} /></svg>;
}
