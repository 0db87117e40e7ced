// The lines of several containers as one list: ordered by time, and of bounded size.
import { plain, tame } from "./ansi";

/** Whose line it is. */
export interface Origin {
  pod: string;
  container: string;
}

export interface Line {
  /** Unique in this page. */
  id: number;
  origin: Origin;
  /** Microseconds since 1970. */
  time: number;
  /** With its styles. */
  styled: string;
  text: string;
  /** How many columns of a monospaced font it takes, about. */
  width: number;
}

/** Characters take up to four bytes here, with and without styles: 80 MB at worst. */
export const limits = { lines: 100_000, characters: 20_000_000, lineLength: 16_384 };

export const tabSize = 4;

let lastID = 0;

export function makeLine(origin: Origin, time: number, raw: string): Line {
  const long = raw.length > limits.lineLength;
  // The clone is a copy: a slice would keep all of the long line in memory.
  const styled = tame(long ? structuredClone(`${raw.slice(0, limits.lineLength)}… (the line is cut here)`) : raw);
  const text = plain(styled);
  return { id: ++lastID, origin, time, styled, text, width: widthOf(text) };
}

/** East Asian characters take two columns, as emoji do by their two code units. */
function widthOf(text: string): number {
  const count = (pattern: RegExp) => text.match(pattern)?.length ?? 0;
  return text.length + count(/[\u2e80-\ud7a3\uff01-\uff60]/g) + count(/\t/g) * (tabSize - 1);
}

/** A new list with the lines of both, without the oldest beyond the limits. Lines of one time keep their order. */
export function merge(old: readonly Line[], added: readonly Line[], most = limits): Line[] {
  const all = old.concat(added).sort((a, b) => a.time - b.time); // runs that are in order cost little
  let from = all.length;
  for (let room = most.characters; from > 0 && all.length - from < most.lines; from--) {
    room -= all[from - 1]?.styled.length ?? 0;
    if (room < 0) break;
  }
  return from > 0 ? all.slice(from) : all;
}

/** The lines as a file: the time in UTC, the pod and its container if there are several, and the text. */
export function asText(lines: readonly Line[], withOrigin: boolean): string {
  return lines.map(({ time, origin, text }) =>
    `${new Date(time / 1000).toISOString()} ${withOrigin ? `${origin.pod}/${origin.container} ` : ""}${text}\n`).join("");
}
