import { LoaderCircle, type LucideIcon } from "lucide-preact";
import { createContext, type ComponentChildren } from "preact";
import { useContext } from "preact/hooks";
import { useAction, type Action } from "./action";
import { toast } from "./toast";
import "./button.css";

interface Look {
  /** A page or dialog has at most one primary button. */
  look?: "primary" | "danger" | "quiet";
  small?: boolean;
  icon?: LucideIcon;
  /** Its name, if it has no text or the text alone does not say enough. */
  label?: string;
  class?: string;
  children?: ComponentChildren;
}

const classOf = ({ look, small, children, class: more = "" }: Look) =>
  `button ${look ?? ""} ${small ? "compact" : ""} ${children === undefined ? "icon-only" : ""} ${more}`;

/** Whether the form around a button is being submitted. */
export const Submitting = createContext(false);

/** While the promise of `onClick` is pending it shows that, and it shows a failure as a toast. */
export function Button(props: Look & { onClick?: Action; submit?: boolean; disabled?: boolean; pressed?: boolean }) {
  const { onClick, submit = false, disabled, pressed, label, children } = props;
  const [clicked, run] = useAction((message) => { toast(message, "bad"); });
  const busy = (useContext(Submitting) && submit) || clicked;
  const Icon = busy ? LoaderCircle : props.icon;
  return (
    <button type={submit ? "submit" : "button"} class={classOf(props)} disabled={disabled} aria-busy={busy} aria-pressed={pressed}
      aria-label={label} title={label} onClick={onClick && (() => { run(onClick); })}>
      {Icon && <Icon size={props.small ? 14 : 16} aria-hidden />}{children}
    </button>
  );
}

/** A link that looks like a button. */
export function ButtonLink(props: Look & { href: string }) {
  const { href, label, icon: Icon, children } = props;
  return (
    <a href={href} class={classOf(props)} aria-label={label} title={label}>
      {Icon && <Icon size={props.small ? 14 : 16} aria-hidden />}{children}
    </a>
  );
}
