import { UnfoldVertical } from "lucide-preact";
import { useMemo, useState } from "preact/hooks";
import { count } from "../model/format";
import { compare, fold, type Line, type Run } from "./lines";
import "./editor.css";

/** The unified difference of two texts. */
export function Diff({ before, after, label = "Difference" }: { before: string; after: string; label?: string }) {
  const runs = useMemo(() => fold(compare(before, after)), [before, after]);
  if (before === after) return <p class="soft">No difference.</p>;
  return (
    <div class="diff mono" role="group" aria-label={label}>
      {runs.map((run, i) => <Lines key={`${i} ${String(run.folded)} ${run.lines.length}`} run={run} />)}
    </div>
  );
}

/** So many lines of a run are drawn at a time. */
const page = 500;

function Lines({ run: { folded, lines } }: { run: Run }) {
  const [shown, setShown] = useState(folded ? 0 : page);
  const rest = lines.length - shown;
  return (
    <>
      {lines.slice(0, shown).map((line, i) => <OneLine key={i} line={line} />)}
      {rest > 0 && (
        <button type="button" class="diff-fold" onClick={() => { setShown(shown + page); }}>
          <UnfoldVertical size={13} aria-hidden />{count(rest, folded ? "unchanged line" : "more line")}
        </button>
      )}
    </>
  );
}

const looks = { " ": ["", "span"], "-": ["bad", "del"], "+": ["good", "ins"] } as const;

function OneLine({ line: { sign, before, after, pieces } }: { line: Line }) {
  const [tone, Text] = looks[sign];
  return (
    <div class={`diff-line ${tone}`}>
      <span data-number={before} aria-hidden /><span data-number={after} aria-hidden />
      <span class="diff-sign">{sign}</span>
      <Text class="diff-text">{pieces.map((piece, i) => (i % 2 && piece ? <mark key={i}>{piece}</mark> : piece))}</Text>
    </div>
  );
}
