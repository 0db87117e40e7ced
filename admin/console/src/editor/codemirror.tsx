import { defaultKeymap, history, historyKeymap, indentWithTab } from "@codemirror/commands";
import { yaml } from "@codemirror/lang-yaml";
import { bracketMatching, HighlightStyle, indentOnInput, syntaxHighlighting } from "@codemirror/language";
import { linter, lintKeymap } from "@codemirror/lint";
import { search, searchKeymap } from "@codemirror/search";
import { EditorState, type Extension } from "@codemirror/state";
import {
  EditorView, highlightActiveLineGutter, highlightSpecialChars, keymap, lineNumbers, placeholder,
} from "@codemirror/view";
import { tags } from "@lezer/highlight";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { EditorProps } from "./editor";
import { readManifest, syntaxErrors, type Mistake } from "./manifest";

const colours = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--accent)" },
  { tag: [tags.string, tags.special(tags.string)], color: "var(--good)" },
  { tag: [tags.labelName, tags.typeName, tags.keyword], color: "var(--warn)" },
  { tag: [tags.comment, tags.meta, tags.punctuation], color: "var(--soft)" },
]);

const theme = EditorView.theme({
  "&": { maxHeight: "70dvh" },
  ".cm-scroller": { fontFamily: "var(--mono)", lineHeight: "20px" },
  ".cm-content": { minHeight: "calc(var(--rows) * 20px + 16px)", padding: "8px 0", caretColor: "var(--text)" },
  ".cm-gutters": { border: "0", background: "var(--sunken)", color: "var(--soft)" },
  ".cm-lineNumbers .cm-gutterElement": { minWidth: "36px", padding: "0 8px" },
  ".cm-activeLineGutter": { background: "none", color: "var(--text)" },
  ".cm-line": { padding: "0 10px" },
  ".cm-placeholder": { color: "var(--soft)" },
  ".cm-panels, .cm-tooltip": { borderColor: "var(--line)", background: "var(--sunken)", color: "var(--text)" },
  ".cm-button": { border: "1px solid var(--line-strong)", borderRadius: "6px", background: "var(--surface)" },
  ".cm-textfield": { background: "var(--surface)" },
  ".cm-searchMatch": { background: "var(--warn-tint)", outline: "1px solid var(--warn-fill)" },
});

const editing = [
  history(), indentOnInput(), highlightActiveLineGutter(), keymap.of([indentWithTab, ...historyKeymap, ...lintKeymap]),
];

function marking(find: (text: string) => Mistake[], found: (first?: Mistake) => void): Extension {
  return linter(({ state: { doc } }) => {
    const mistakes = find(doc.toString());
    found(mistakes[0]);
    return mistakes.map(({ line, message }) => {
      const { from, to } = doc.line(Math.min(line, doc.lines));
      return { from, to, message, severity: "error" };
    });
  });
}

/** Replaces only what lies between the common start and end, so that selection and scroll position stay. */
function changeTo(state: EditorState, value: string) {
  const old = state.doc.toString(), next = state.toText(value).toString(), most = Math.min(old.length, next.length);
  let start = 0, end = 0;
  while (start < most && old[start] === next[start]) start++;
  while (start + end < most && old.at(-1 - end) === next.at(-1 - end)) end++;
  return { from: start, to: old.length - end, insert: next.slice(start, next.length - end) };
}

/** See Editor, which loads this. */
export function CodeMirror({ label, value, onValue, language = "yaml", placeholder: hint = "", rows = 1 }: EditorProps) {
  const parent = useRef<HTMLDivElement>(null), view = useRef<EditorView>(null);
  const latest = useRef({ value, onValue });
  const [mistake, setMistake] = useState<Mistake>();
  const id = useId(), editable = !!onValue;

  // A value that did not come from typing replaces the text, and is not reported back.
  useLayoutEffect(() => {
    const typed = latest.current.value === value;
    latest.current = { value, onValue };
    if (!typed) view.current?.dispatch({ changes: changeTo(view.current.state, value), userEvent: "given" });
  });

  useLayoutEffect(() => {
    const report = EditorView.updateListener.of(({ docChanged, state, transactions }) => {
      if (!docChanged || transactions.some((t) => t.isUserEvent("given"))) return;
      const crlf = latest.current.value.includes("\r\n") && !/(^|[^\r])\n/.test(latest.current.value);
      latest.current.value = state.doc.sliceString(0, undefined, crlf ? "\r\n" : "\n");
      latest.current.onValue?.(latest.current.value);
    });
    const find = language === "manifest" ? (text: string) => readManifest(text).errors : syntaxErrors;
    const extensions = [
      theme, lineNumbers(), highlightSpecialChars(), EditorView.lineWrapping, search({ top: true }), placeholder(hint), report,
      editable ? editing : EditorState.readOnly.of(true),
      keymap.of([...searchKeymap, ...defaultKeymap]),
      EditorView.contentAttributes.of({
        "aria-label": label, tabindex: "0", ...(editable ? { "aria-describedby": id } : { inputmode: "none" }),
      }),
      language === "text"
        ? []
        : [yaml(), syntaxHighlighting(colours), bracketMatching(), editable ? marking(find, setMistake) : []],
    ];
    const made = (view.current = new EditorView({
      parent: parent.current ?? undefined, doc: latest.current.value, extensions,
    }));
    return () => { made.destroy(); setMistake(undefined); };
  }, [label, language, hint, editable, id]);

  // In a dialog, Escape would close it and take the text along.
  const keepOpen = (event: KeyboardEvent) => { if (editable && event.key === "Escape") event.preventDefault(); };
  return (
    <div class="editor" style={{ "--rows": rows }}>
      <div ref={parent} onKeyDown={keepOpen} />
      {editable && <span id={id} class="editor-keys soft">Esc, then Tab, leaves the editor</span>}
      <div aria-live="polite">
        {editable && mistake && <p class="editor-mistake bad toned">Line {mistake.line}: {mistake.message}</p>}
      </div>
    </div>
  );
}
