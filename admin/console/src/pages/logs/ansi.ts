// Turns a line of a log into pieces of text with a style. Nothing here makes HTML.
import Anser from "anser";

export interface Piece {
  text: string;
  /** "r, g, b" */
  colour?: string;
  background?: string;
  decorations: string[];
  /** It is, or is a part of, what was searched for. */
  marked?: boolean;
}

/* eslint-disable no-control-regex -- control characters are the subject */
const styles = /\x1b\[[\d;]*m/g;
// Styles, other CSI sequences, OSC sequences (titles, links), and the choice of a character set.
const sequences = /(\x1b\[[\d;]*m)|\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)|\x1b[()][0-~]/g;
const controls = /(\x1b\[[\d;]*m)|[\x00-\x08\x0a-\x1f]/g;
const anyControl = /[\x00-\x08\x0a-\x1f]/;
/* eslint-enable no-control-regex */

/** Keeps styles and drops other escape sequences. Any other control character but tab and CR becomes its picture. */
export function tame(raw: string): string {
  if (!anyControl.test(raw)) return raw;
  return raw
    .replace(/\r+$/, "")
    .replaceAll("\r", " ") // the steps of a progress bar
    .replace(sequences, "$1")
    .replace(controls, (found, style?: string) => style ?? String.fromCharCode(0x2400 + found.charCodeAt(0)));
}

/** A tame line without its styles. */
export const plain = (text: string) => text.replace(styles, "");

/** What finds the text, whatever its case; undefined for none. */
export const matcher = (text: string) =>
  text ? new RegExp(text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "i") : undefined;

/** The pieces of a tame line. A style ends with its line, as the next line may be another pod's. */
export function pieces(text: string, search?: RegExp): Piece[] {
  const styled = Anser.ansiToJson(text, { remove_empty: true }).map((entry): Piece => ({
    text: entry.content, colour: entry.fg || undefined, background: entry.bg || undefined, decorations: entry.decorations,
  }));
  return search ? mark(styled, search) : styled;
}

/** Cuts pieces where a match begins or ends; it may span several. */
function mark(styled: Piece[], search: RegExp): Piece[] {
  const whole = styled.map((piece) => piece.text).join("");
  const edges = [...whole.matchAll(new RegExp(search, "gi"))].flatMap((m) => [m.index, m.index + m[0].length]);
  const cut: Piece[] = [];
  let at = 0, passed = 0;
  for (const piece of styled) {
    for (const end = at + piece.text.length; at < end;) {
      while ((edges[passed] ?? Infinity) <= at) passed++;
      const next = Math.min(edges[passed] ?? end, end);
      cut.push({ ...piece, text: whole.slice(at, next), marked: passed % 2 === 1 });
      at = next;
    }
  }
  return cut;
}
