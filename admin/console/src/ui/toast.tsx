import { signal } from "@preact/signals";
import { CircleCheck, CircleX, TriangleAlert, X } from "lucide-preact";
import { useLayoutEffect } from "preact/hooks";
import { Prose } from "./notes";
import "./overlays.css";

interface Toast {
  text: string;
  tone: keyof typeof icons;
}

const icons = { good: CircleCheck, warn: TriangleAlert, bad: CircleX };
const shown = signal<Toast[]>([]);

function dismiss(gone: Toast) {
  shown.value = shown.value.filter((t) => t !== gone);
}

/** Says what became of an action. Good news goes by itself; the rest stays until it is dismissed, or the page left. */
export function toast(text: string, tone: Toast["tone"] = "good"): void {
  const added = { text, tone };
  shown.value = [...shown.value.filter((t) => t.text !== text).slice(-3), added];
  if (tone === "good") setTimeout(dismiss, 5000, added);
}

export function Toasts() {
  useLayoutEffect(() => {
    const leave = () => { shown.value = shown.value.filter(({ tone }) => tone === "good"); };
    addEventListener("hashchange", leave);
    return () => {
      removeEventListener("hashchange", leave);
      shown.value = []; // they are not for whoever signs in next
    };
  }, []);
  return (
    <div class="toasts" role="status">
      {shown.value.map((t) => {
        const Icon = icons[t.tone];
        return (
          <div key={t.text} class={`toast ${t.tone}`}>
            <Icon size={18} aria-hidden /><p><Prose text={t.text} /></p>
            <button class="button quiet compact icon-only" aria-label="Dismiss" onClick={() => { dismiss(t); }}>
              <X size={14} aria-hidden />
            </button>
          </div>
        );
      })}
    </div>
  );
}
