import type { ComponentChildren, InputHTMLAttributes } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { useAction, type Action } from "./action";
import { Submitting } from "./button";
import { Note, Prose } from "./notes";
import { toast } from "./toast";
import "./form.css";

/** On a phone, a failure would be below the screen or behind the buttons. */
const reveal = (element: Element | null) => { element?.scrollIntoView({ block: "center" }); };

/** A column of fields. What `onSubmit` throws is shown between them and the `buttons`, or as a toast if the form is gone. */
export function Form({ onSubmit, buttons, children }: { onSubmit: Action; buttons?: ComponentChildren; children?: ComponentChildren }) {
  const [failure, setFailure] = useState("");
  const gone = useRef(false);
  useLayoutEffect(() => () => { gone.current = true; }, []);
  const [busy, run] = useAction((message) => {
    if (gone.current) toast(message, "bad");
    else setFailure(message);
  });
  const submit = (event: Event) => {
    event.preventDefault();
    event.stopPropagation(); // a dialog's form may be inside the page's
    setFailure("");
    run(onSubmit);
  };
  return (
    <form class="stack" onSubmit={submit}>
      <Submitting.Provider value={busy}>
        {children}
        {failure && <div ref={reveal}><Note tone="bad"><Prose text={failure} /></Note></div>}
        {buttons}
      </Submitting.Provider>
    </form>
  );
}

interface Labelled {
  label: ComponentChildren;
  /** The label is for screen readers only, as in the rows of a list. */
  bare?: boolean;
  hint?: ComponentChildren;
  /** What is wrong with the value. It takes the hint's place. */
  error?: string | false;
}

interface Control {
  id: string;
  "aria-describedby"?: string;
  "aria-invalid": boolean;
}

/** A label, a control that gets the attributes given to `children`, and a hint. */
export function Field({ label, bare, hint, error, children }: Labelled & { children: (control: Control) => ComponentChildren }) {
  const id = useId();
  const said = error ? <span class="bad toned">{error}</span> : hint;
  return (
    <div class="field">
      <label for={id} class={bare ? "hidden-text" : undefined}>{label}</label>
      {children({ id, "aria-describedby": said ? `${id}-hint` : undefined, "aria-invalid": !!error })}
      {said && <p id={`${id}-hint`} class="soft small">{said}</p>}
    </div>
  );
}

interface Valued<T> {
  value: T;
  onValue: (value: T) => void;
}

type Input = Pick<
  InputHTMLAttributes,
  "placeholder" | "required" | "disabled" | "min" | "max" | "pattern" | "inputMode" | "onPaste" | "onFocus" | "onBlur" | "autocomplete"
> & { type?: "text" | "number" | "password" | "url"; list?: string };

export function TextField(props: Labelled & Valued<string> & Input & { mono?: boolean }) {
  const { label, bare, hint, error, value, onValue, mono, ...input } = props;
  return (
    <Field {...{ label, bare, hint, error }}>
      {(control) => (
        <input autocomplete="off" {...control} {...(input as InputHTMLAttributes)} // which has a member for each `type`
          class={mono ? "mono" : undefined} value={value} autocapitalize="off"
          title={input.pattern && typeof hint === "string" ? hint : undefined} // browsers say it when the pattern fails
          spellcheck={false} onInput={(event) => { onValue(event.currentTarget.value); }} />
      )}
    </Field>
  );
}

/** For code that may have line breaks, which an input would drop. */
export function LinesField({ value, onValue, placeholder, ...labelled }: Labelled & Valued<string> & { placeholder?: string }) {
  return (
    <Field {...labelled}>
      {(control) => (
        <textarea {...control} class="mono lines" placeholder={placeholder} value={value} rows={Math.min(8, value.split("\n").length)}
          spellcheck={false} autocapitalize="off" onInput={(event) => { onValue(event.currentTarget.value); }} />
      )}
    </Field>
  );
}

/** A value and its text. */
type Option<T> = readonly [T, string];

export function SelectField<T extends string>(props: Labelled & Valued<T> & { options: readonly (T | Option<T>)[]; disabled?: boolean }) {
  const { value, onValue, options, disabled, ...labelled } = props;
  return (
    <Field {...labelled}>
      {(control) => (
        <select {...control} value={value} disabled={disabled} onChange={(event) => { onValue(event.currentTarget.value as T); }}>
          {options.map((o) => (typeof o === "string" ? [o, o] : o)).map(([v, text]) => <option key={v} value={v}>{text}</option>)}
        </select>
      )}
    </Field>
  );
}

export function CheckField(props: Pick<Labelled, "label" | "hint"> & Valued<boolean> & { disabled?: boolean }) {
  const { label, hint, value, onValue, disabled } = props;
  return (
    <label class="check">
      <input type="checkbox" checked={value} disabled={disabled} onChange={(event) => { onValue(event.currentTarget.checked); }} />
      <span>{label}{hint && <span class="soft small">{hint}</span>}</span>
    </label>
  );
}

/** A few choices side by side, of which one is on. */
export function Segments<T extends string>(props: Valued<T> & { label: string; options: readonly Option<T>[] }) {
  const { label, value, onValue, options } = props;
  return (
    <div class="segments" role="group" aria-label={label}>
      {options.map(([v, text]) => <button key={v} type="button" aria-pressed={v === value} onClick={() => { onValue(v); }}>{text}</button>)}
    </div>
  );
}
