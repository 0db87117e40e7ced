// The difference of two texts, as the lines that are drawn.

import { diffArrays, diffWordsWithSpace } from "diff";

export interface Line {
  sign: " " | "-" | "+";
  /** Its numbers in the two texts. */
  before?: number;
  after?: number;
  /** Its text in pieces; those at odd places are the words that have changed. */
  pieces: string[];
}

/** Lines that are shown, or unchanged ones that are folded. */
export interface Run {
  folded: boolean;
  lines: Line[];
}

/** Unchanged lines that stay visible on each side of a change. */
const context = 3;

/** Beyond so many edits the search gives up, and all counts as replaced: it takes their square in time. */
const maxEditLength = 2000;

/** Lines keep their end, so that a text that only gains or loses its last newline differs. */
const split = (text: string) => text.match(/[^\n]*\n|[^\n]+/g) ?? [];

export function compare(before: string, after: string): Line[] {
  const old = split(before), next = split(after);
  const changes = diffArrays(old, next, { maxEditLength })
    ?? [{ value: old, removed: true, added: false }, { value: next, removed: false, added: true }];
  let left = 0, right = 0;
  const blocks = changes.map(({ value, added, removed }) => value.map((text): Line => ({
    sign: added ? "+" : removed ? "-" : " ",
    before: added ? undefined : ++left,
    after: removed ? undefined : ++right,
    pieces: [text.replace(/\n$/, "")],
  })));
  blocks.forEach((block, i) => {
    if (block[0]?.sign === "-" && blocks[i + 1]?.[0]?.sign === "+") {
      block.forEach((line, j) => { markWords(line, blocks[i + 1]?.[j]); });
    }
  });
  return blocks.flat();
}

/** Marks what differs in a line and its replacement, unless they have little in common. */
function markWords(removed: Line, added: Line | undefined): void {
  if (!added) return;
  const [old = ""] = removed.pieces, [next = ""] = added.pieces;
  const words = diffWordsWithSpace(old, next, { maxEditLength: 40 }) ?? [];
  const common = words.filter((word) => !word.added && !word.removed).map((word) => word.value.trim()).join("");
  if (common.length < Math.min(old.trim().length, next.trim().length) / 5 || !common) return;
  const pieces = (side: "added" | "removed") => words
    .filter((word) => word[side] || !(word.added || word.removed))
    .flatMap((word) => (word[side] ? ["", word.value] : [word.value, ""]));
  removed.pieces = pieces("removed");
  added.pieces = pieces("added");
}

export function fold(lines: Line[]): Run[] {
  const runs: Run[] = [];
  lines.forEach((line, i) => {
    const folded = lines.slice(Math.max(0, i - context), i + context + 1).every(({ sign }) => sign === " ");
    const last = runs.at(-1);
    if (last?.folded === folded) last.lines.push(line);
    else runs.push({ folded, lines: [line] });
  });
  return runs.map((run) => (run.lines.length <= 2 ? { ...run, folded: false } : run)); // the fold would save nothing
}
