// Small things that say how something is.

import { signal } from "@preact/signals";
import { Check, Copy as CopyIcon, ExternalLink } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { peerTime } from "../api/clock";
import type { Address } from "../model/addresses";
import { duration, moment } from "../model/format";
import type { State, Tone } from "../model/pods";
import { Button } from "./button";
import "./marks.css";

export function Badge({ tone = "idle", title, children }: { tone?: Tone | "accent"; title?: string; children: ComponentChildren }) {
  return <span class={`badge ${tone}`} title={title}>{children}</span>;
}

/** A dot and a word. */
export function StateMark({ state: { text, tone, detail } }: { state: State }) {
  return <span class={`state ${tone}`} title={detail}>{text}</span>;
}

interface MeterProps {
  label: string;
  value: number;
  max: number;
  text?: string;
  tone?: Tone | "accent";
}

/** How much of something is used. It turns amber at 80 % and red at 95 %, unless it has a tone, as progress has. */
export function Meter({ label, value, max, text, tone }: MeterProps) {
  const share = max > 0 ? Math.min(1, value / max) : 0;
  const percent = Math.round(100 * share);
  return (
    <div class={`meter ${tone ?? (share >= 0.95 ? "bad" : share >= 0.8 ? "warn" : "accent")}`} role="meter" aria-label={label}
      aria-valuenow={percent} aria-valuemin={0} aria-valuemax={100} aria-valuetext={text}>
      <div style={{ width: `${percent}%` }} />
    </div>
  );
}

/** The peer's time in milliseconds. Who reads it is drawn again every second. */
export const now = signal(peerTime());
setInterval(() => { if (!document.hidden) now.value = peerTime(); }, 1000);

/** "5 min ago", or "5 min" if `bare`; the date is its tooltip. */
export function Ago({ time, bare }: { time: string | undefined; bare?: boolean }) {
  if (!time) return null;
  void now.value; // which may be a second old, and from before the clock was set
  const seconds = (peerTime() - Date.parse(time)) / 1000;
  const text = bare ? duration(seconds) : seconds < -5 ? `in ${duration(-seconds)}` : `${duration(seconds)} ago`;
  return <time class="number" dateTime={time} title={moment(time)}>{text}</time>;
}

export function CopyButton({ text, label = "Copy" }: { text: string; label?: string }) {
  const [done, setDone] = useState(false);
  const copy = async () => {
    await navigator.clipboard.writeText(text);
    setDone(true);
    setTimeout(setDone, 1500, false);
  };
  return <Button look="quiet" small icon={done ? Check : CopyIcon} label={label} onClick={copy} />;
}

/** A line to type elsewhere, with a button that copies it. */
export function Command({ text }: { text: string }) {
  return <div class="command"><pre>{text}</pre><CopyButton text={text} /></div>;
}

/** An application's address; it opens in a new tab if a browser can open it. */
export function AddressLink({ address: { text, link } }: { address: Address }) {
  if (!link) return <span class="soft">{text}</span>;
  return (
    <a class="address" href={link} target="_blank" rel="noreferrer">
      <span class="clip">{text}</span><ExternalLink size={12} aria-hidden />
    </a>
  );
}
