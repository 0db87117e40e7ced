// The search over everything: its button in the bar at the top, and its keys.

import { Search as SearchIcon } from "lucide-preact";
import { useEffect, useState } from "preact/hooks";
import { Palette } from "./palette";
import "./search.css";

const apple = /Mac|iPhone|iPad/.test(navigator.userAgent);

/** Whether a key opens the search: Ctrl-K or ⌘K unless a terminal or an editor has taken it, and / outside of fields. */
function opens(event: KeyboardEvent): boolean {
  if (event.defaultPrevented || document.querySelector("dialog[open]")) return false;
  if (event.ctrlKey || event.metaKey) return event.key.toLowerCase() === "k" && !event.shiftKey && !event.altKey;
  const { target } = event;
  const typing = target instanceof HTMLElement && (target.isContentEditable || target.matches("input, textarea"));
  return event.key === "/" && !typing;
}

export function Search() {
  const [open, setOpen] = useState(false);
  useEffect(() => {
    const listen = (event: KeyboardEvent) => {
      if (!opens(event)) return;
      event.preventDefault();
      setOpen(true);
    };
    addEventListener("keydown", listen);
    return () => { removeEventListener("keydown", listen); };
  }, []);
  return (
    <>
      <button type="button" class="button search-button" aria-label="Search everything" aria-haspopup="dialog"
        aria-keyshortcuts="Control+K Meta+K /" onClick={() => { setOpen(true); }}>
        <SearchIcon size={16} aria-hidden /><span>Search</span><kbd data-keys={apple ? "⌘K" : "Ctrl K"} />
      </button>
      {open && <Palette close={() => { setOpen(false); }} />}
    </>
  );
}
