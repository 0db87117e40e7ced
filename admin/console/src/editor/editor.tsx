import { lazy } from "../ui/lazy";
import "./editor.css";

export interface EditorProps {
  label: string;
  value: string;
  /** Without it the text is read-only. The text it gets has CRLF if all lines of `value` had, and else LF. */
  onValue?: (value: string) => void;
  /** "yaml" marks errors of syntax; "manifest" also what keeps a document from being an object. */
  language?: "yaml" | "manifest" | "text";
  placeholder?: string;
  /** Its least height, in lines. */
  rows?: number;
}

/** A text editor. Tab indents; after Escape it moves the focus. */
export const Editor = lazy<EditorProps>(async () => (await import("./codemirror")).CodeMirror);
