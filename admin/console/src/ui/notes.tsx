// What a page says in place of its content, or above it.

import { CircleCheck, CircleX, Info, LoaderCircle, Lock, TriangleAlert, type LucideIcon } from "lucide-preact";
import type { ComponentChildren } from "preact";
import type { Live } from "../api/live";
import type { Tone } from "../model/pods";
import "./notes.css";

const icons = { good: CircleCheck, busy: Info, idle: Info, warn: TriangleAlert, bad: CircleX };

interface Said {
  title?: ComponentChildren;
  icon?: LucideIcon;
  action?: ComponentChildren;
  children?: ComponentChildren;
}

export function Note({ tone, title, icon: Icon = icons[tone], action, children }: Said & { tone: Tone }) {
  return (
    <div class={`note ${tone}`} role={tone === "bad" ? "alert" : undefined}>
      <Icon size={18} aria-hidden />
      <div class="note-text">{title && <strong>{title}</strong>}{children && <div>{children}</div>}</div>
      {action && <div class="row">{action}</div>}
    </div>
  );
}

/** Says that there is nothing, and how there comes to be something. */
export function Empty({ title, icon: Icon, action, children }: Said) {
  return (
    <div class="empty">
      {Icon && <span class="empty-icon"><Icon size={22} aria-hidden /></span>}
      <strong>{title}</strong>
      {children && <p class="soft">{children}</p>}
      {action && <div class="row">{action}</div>}
    </div>
  );
}

/** It appears only after a moment, so that a quick answer does not flicker. */
export function Loading() {
  return <div class="loading soft" role="status"><LoaderCircle size={18} class="spin" aria-hidden /> Loading…</div>;
}

/** Shows a live value, or else that it is loading, forbidden or has failed. */
export function Await<T>({ live: { value, failure }, children }: { live: Live<T>; children: (value: T) => ComponentChildren }) {
  if (value !== undefined) {
    const stale = failure && failure.code !== 0; // of a peer that does not answer, the frame tells
    return <>{stale && <Note tone="warn" title="This may be out of date">{failure.message}</Note>}{children(value)}</>;
  }
  if (!failure) return <Loading />;
  if (failure.code === 403) return <Empty icon={Lock} title="Your role does not allow this">{failure.message}</Empty>;
  return <Note tone="bad" title="This cannot be read"><Prose text={failure.message} /></Note>;
}

/** Text from the cluster in which `commands` are between backticks. */
export function Prose({ text }: { text: string }) {
  return <>{text.split(/`([^`]+)`/).map((part, i) => (i % 2 ? <code key={i}>{part}</code> : part))}</>;
}
