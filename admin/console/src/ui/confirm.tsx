import { signal } from "@preact/signals";
import { Fragment, type ComponentChildren } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { Action } from "./action";
import { Dialog } from "./dialog";
import { TextField } from "./form";

export interface Question {
  title: string;
  /** What will happen, and what is lost. */
  body?: ComponentChildren;
  /** The text of the button: a verb. */
  action: string;
  danger?: boolean;
  /** For what destroys data: the name that the user has to type. */
  typed?: string;
  run: Action;
}

/** Asks before an action, runs it, and shows its failure. */
export function confirmThen(question: Question): void {
  openDialog((close) => <Confirmation question={question} close={close} />);
}

const opened = signal<{ key: number; dialog: ComponentChildren } | null>(null);
let opens = 0;

/** Shows a Dialog from outside a component, in place of one that was opened so. It closes when the user leaves the page. */
export function openDialog(render: (close: () => void) => ComponentChildren): void {
  const key = ++opens;
  opened.value = { key, dialog: render(() => { if (opened.value?.key === key) opened.value = null; }) };
}

export function Confirmations() {
  useLayoutEffect(() => {
    const drop = () => { opened.value = null; };
    addEventListener("hashchange", drop);
    return () => { removeEventListener("hashchange", drop); drop(); };
  }, []);
  return opened.value && <Fragment key={opened.value.key}>{opened.value.dialog}</Fragment>;
}

function Confirmation({ question, close }: { question: Question; close: () => void }) {
  const { title, body, action, typed, danger = typed !== undefined, run } = question;
  const [name, setName] = useState("");
  return (
    <Dialog title={title} onClose={close} action={{ label: action, run, danger, disabled: typed !== undefined && name.trim() !== typed }}>
      {typeof body === "string" ? <p>{body}</p> : body}
      {typed !== undefined && <TypedName name={typed} value={name} onValue={setName} />}
    </Dialog>
  );
}

/** The field in which the user types the name of what is destroyed. */
export function TypedName({ name, value, onValue }: { name: string; value: string; onValue: (value: string) => void }) {
  return <TextField label={<>Type <code>{name}</code> to confirm</>} value={value} onValue={onValue} />;
}
