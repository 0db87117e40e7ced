import { signal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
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

const asked = signal<Question | null>(null);

/** Asks before an action, runs it, and shows its failure. */
export function confirmThen(question: Question): void {
  asked.value = question;
}

export function Confirmations() {
  useEffect(() => {
    const drop = () => { asked.value = null; };
    addEventListener("hashchange", drop);
    return () => { removeEventListener("hashchange", drop); drop(); };
  }, []);
  const question = asked.value;
  return question && <Confirmation key={question.title} question={question} />;
}

function Confirmation({ question }: { question: Question }) {
  const { title, body, action, typed, danger = typed !== undefined, run } = question;
  const [name, setName] = useState("");
  const close = () => { if (asked.value === question) asked.value = null; };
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
