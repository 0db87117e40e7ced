import { Ellipsis, type LucideIcon } from "lucide-preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useAction, type Action } from "./action";
import { toast } from "./toast";
import "./button.css";

export interface Item {
  label: string;
  icon?: LucideIcon;
  danger?: boolean;
  run: Action;
}

/** The less usual actions, behind one button. Items that are false are left out; without any there is no button. */
export function Menu({ label, items, small }: { label: string; items: (Item | false | undefined)[]; small?: boolean }) {
  const [open, setOpen] = useState(false);
  const [, run] = useAction((message) => { toast(message, "bad"); });
  const button = useRef<HTMLButtonElement>(null);
  const offered = items.filter((item): item is Item => !!item);
  if (offered.length === 0) return null;
  const close = () => {
    setOpen(false);
    button.current?.focus();
  };
  return (
    <>
      <button ref={button} type="button" class={`button icon-only ${small ? "compact quiet" : ""}`} aria-label={label} title={label}
        aria-haspopup="menu" aria-expanded={open} onClick={() => { setOpen(!open); }}>
        <Ellipsis size={16} aria-hidden />
      </button>
      {open && button.current && <Items items={offered} anchor={button.current} close={close} run={run} />}
    </>
  );
}

function Items({ items, anchor, close, run }: { items: Item[]; anchor: HTMLElement; close: () => void; run: (a: Action) => void }) {
  const list = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    if (!list.current) return;
    const { right, top, bottom } = anchor.getBoundingClientRect(), { offsetWidth: width, offsetHeight: height, style } = list.current;
    style.left = `${Math.max(8, right - width)}px`;
    style.top = `${bottom + height + 8 > innerHeight ? top - height - 4 : bottom + 4}px`;
    list.current.querySelector("button")?.focus({ preventScroll: true });
  }, [anchor]);
  const move = (event: KeyboardEvent) => {
    const all = [...(list.current?.querySelectorAll("button") ?? [])];
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) all.at((all.findIndex((b) => b === event.target) + step) % all.length)?.focus();
    else if (event.key === "Escape" || event.key === "Tab") close();
    else return;
    event.preventDefault();
  };
  return (
    <>
      <div class="menu-scrim" onClick={close} onWheel={close} onTouchMove={close} />
      <div ref={list} class="menu" role="menu" onKeyDown={move}>
        {items.map(({ label, icon: Icon, danger, run: action }) => (
          <button key={label} type="button" role="menuitem" class={danger ? "bad" : ""} onClick={() => { close(); run(action); }}>
            {Icon && <Icon size={15} aria-hidden />}{label}
          </button>
        ))}
      </div>
    </>
  );
}
