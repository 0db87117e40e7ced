// One line of a log: its time, whose it is, and its text in its colours.

import { UnfoldVertical } from "lucide-preact";
import { useMemo } from "preact/hooks";
import { pieces, type Piece } from "./ansi";
import { shortName } from "./containers";
import type { Line, Origin } from "./lines";

/** What stands before the text. Widths are in characters, with the gap; 0 leaves a column out. */
export interface Columns {
  timeWidth: number;
  labelWidth: number;
  labelOf: (origin: Origin) => string;
  /** The pods in the order in which they got their colours. */
  pods: string[];
}

const podColours = ["#7ab8ff", "#f0b45e", "#6fd6a0", "#e59bff", "#ff9a9a", "#5fd7e0", "#cfd36a", "#b3adff"];

const timeWidths = { time: "00:00:00.000 ".length + 1, date: "12-31 00:00:00.000 ".length + 1 };

/** The columns for lines of these origins, of which the oldest has that time; undefined: times are not shown. */
export function columnsFor(origins: readonly Origin[], oldest: number | undefined): Columns {
  const pods = [...new Set(origins.map(({ pod }) => pod))];
  const containers = new Set(origins.map(({ container }) => container)).size;
  const labelOf = ({ pod, container }: Origin) =>
    [pods.length > 1 && shortName(pod), containers > 1 && container].filter(Boolean).join("/");
  const longest = origins.reduce((most, origin) => Math.max(most, labelOf(origin).length), 0);
  const today = oldest !== undefined && new Date(oldest / 1000).toDateString() === new Date().toDateString();
  return {
    timeWidth: oldest === undefined ? 0 : today ? timeWidths.time : timeWidths.date,
    labelWidth: longest && Math.min(longest, 20) + 2,
    labelOf, pods,
  };
}

/** In the browser's zone. */
function clock(time: number, width: number): string {
  const local = time / 1000 - new Date(time / 1000).getTimezoneOffset() * 60_000;
  return new Date(local).toISOString().slice(width === timeWidths.date ? 5 : 11, -1).replace("T", " ");
}

interface Props {
  line: Line;
  columns: Columns;
  search?: RegExp;
  chosen: boolean;
  onContext?: () => void;
}

export function Row({ line, columns: { timeWidth, labelWidth, labelOf, pods }, search, chosen, onContext }: Props) {
  const { origin, time, styled } = line;
  const text = useMemo(() => pieces(styled, search).map(drawn), [styled, search]);
  const color = podColours[pods.indexOf(origin.pod) % podColours.length];
  return (
    <div class="log-row" aria-current={chosen || undefined}>
      {onContext && (
        <button type="button" aria-label="Show in context" title="Show in context" onClick={onContext}>
          <UnfoldVertical size={13} aria-hidden />
        </button>
      )}
      {timeWidth > 0 && <time style={{ width: `${timeWidth}ch` }}>{clock(time, timeWidth)}</time>}
      {labelWidth > 0 && (
        <span class="log-origin" style={{ width: `${labelWidth}ch`, color }} title={`${origin.pod}/${origin.container}`}>
          {labelOf(origin)}
        </span>
      )}
      <span class="log-text">{text}</span>
    </div>
  );
}

/** Colours are mixed with white, and backgrounds with the log's, so that any of them can be read on any. */
function drawn({ text, colour, background, decorations, marked }: Piece) {
  if (marked) return <mark>{text}</mark>;
  if (!colour && !background && decorations.length === 0) return text;
  const style = {
    color: colour && `color-mix(in srgb, rgb(${colour}) ${background ? 15 : 50}%, white)`,
    background: background && `rgba(${background}, .3)`,
  };
  return <span class={decorations.map((name) => `log-${name}`).join(" ")} style={style}>{text}</span>;
}
