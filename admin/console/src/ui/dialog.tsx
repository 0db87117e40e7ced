import { X } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef } from "preact/hooks";
import type { Action } from "./action";
import { Button } from "./button";
import { Form } from "./form";
import "./overlays.css";

interface Props {
  title: string;
  /** Called when the user is done with it. It is open for as long as it is rendered. */
  onClose: () => void;
  wide?: boolean;
  /** Its main button. If `run` succeeds the dialog closes; if it throws, the dialog shows why. */
  action?: { label: string; run: Action; danger?: boolean; disabled?: boolean };
  children?: ComponentChildren;
}

/** A modal dialog. */
export function Dialog({ title, onClose, wide, action, children }: Props) {
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog?.showModal();
    const first = dialog?.querySelector<HTMLElement>("input:enabled, select:enabled, textarea:enabled");
    first?.focus();
    if (first instanceof HTMLInputElement) first.select(); // so that typing 2 at 1 replica does not make 12
    return () => dialog?.close();
  }, []);
  const submit = async () => {
    if (!action || action.disabled) return;
    await action.run();
    onClose();
  };
  const buttons = (
    <div class="dialog-buttons">
      <Button onClick={onClose}>{action ? "Cancel" : "Close"}</Button>
      {action && <Button submit look={action.danger ? "danger" : "primary"} disabled={action.disabled}>{action.label}</Button>}
    </div>
  );
  return (
    <dialog ref={element} class={wide ? "dialog wide" : "dialog"} aria-labelledby={id} onCancel={onClose}>
      <div class="dialog-title">
        <h2 id={id}>{title}</h2>
        <Button look="quiet" small icon={X} label="Dismiss" onClick={onClose} />
      </div>
      <Form onSubmit={submit} buttons={buttons}>{children}</Form>
    </dialog>
  );
}
