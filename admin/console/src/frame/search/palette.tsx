// The search's dialog: a combobox whose options are links.

import {
  ArrowRight, Box, Boxes, Database, FileCog, GitBranch, Globe, Layers, LoaderCircle, Network, Package,
  Search, Server, Shapes, type LucideIcon,
} from "lucide-preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { count } from "../../model/format";
import { StateMark } from "../../ui/marks";
import { Empty } from "../../ui/notes";
import { choose, namespace } from "../place";
import { navigation } from "../routes";
import { useObjects, usePages } from "./everything";
import { marked, rank, termsOf, type Found, type Item } from "./rank";

const icons: Record<Item["group"], LucideIcon> = {
  Applications: Boxes, Projects: Package, Pages: ArrowRight, Machines: Server, Addresses: Globe, Volumes: Database,
  Sources: GitBranch, Configuration: FileCog, Namespaces: Layers, Services: Network, Pods: Box, Kinds: Shapes,
};

function iconOf({ group, href }: Item) {
  const entries = group === "Pages" ? navigation.flatMap((n) => n.entries) : [];
  return entries.find((entry) => entry.route === href.split("/")[1])?.icon ?? icons[group];
}

/** It stays the same while more results arrive, so that the selection does. */
const idOf = (item: Item) => `search-${encodeURIComponent([item.group, item.name, item.href, item.detail].join())}`;

export function Palette({ close }: { close: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [query, setQuery] = useState("");
  const [picked, pick] = useState("");
  const { objects, loading, failures } = useObjects(), { main, within } = usePages();
  const terms = termsOf(query);
  const found: Found[] = terms.length > 0
    ? rank([...main, ...within, ...objects], query, namespace.value)
    : [{ group: "Pages", items: main, total: main.length }];
  const ids = found.flatMap((f) => f.items.map(idOf));
  const active = ids.includes(picked) ? picked : ids[0];
  useLayoutEffect(() => {
    const element = dialog.current;
    element?.showModal();
    return () => element?.close();
  }, []);
  // An Enter before there is any result waits for all of them.
  const [entered, setEntered] = useState(false);
  useLayoutEffect(() => {
    if (entered && !loading) document.getElementById(active ?? "")?.click();
  }, [entered, loading, active]);
  const onKeyDown = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (event.isComposing) return;
    if (step) {
      const next = ids.at((ids.indexOf(active ?? "") + step) % ids.length) ?? "";
      pick(next);
      document.getElementById(next)?.scrollIntoView({ block: "nearest" });
    } else if (event.key === "Enter" && !active) setEntered(true);
    else if (event.key === "Enter") document.getElementById(active ?? "")?.click();
    else if (event.key === "k" && (event.ctrlKey || event.metaKey)) close();
    else return;
    event.preventDefault();
  };
  const go = (item: Item) => {
    if (item.group === "Namespaces") choose(item.name);
    else if (item.listed && namespace.peek()) choose(item.namespace ?? ""); // or the list would not have it
    close();
  };
  return (
    <dialog ref={dialog} class="search" aria-label="Search" onCancel={close}
      onClick={(event) => { if (event.target === dialog.current) close(); }}>
      <div class="search-field">
        {loading ? <LoaderCircle size={18} class="spin" aria-hidden /> : <Search size={18} aria-hidden />}
        <input role="combobox" aria-label="Search" aria-expanded={ids.length > 0} aria-controls="search-results"
          aria-activedescendant={active} aria-autocomplete="list" placeholder="An application, a host, a machine, a page…"
          autocomplete="off" autocapitalize="off" spellcheck={false} enterkeyhint="go" value={query} onKeyDown={onKeyDown}
          onInput={(event) => { setQuery(event.currentTarget.value); pick(""); setEntered(false); }} />
        <button type="button" class="button quiet compact" onClick={close}>Close</button>
      </div>
      <div key={query} id="search-results" role="listbox" aria-label="Results" aria-busy={loading} hidden={ids.length === 0}>
        {found.map(({ group, items, total }) => (
          <div key={group} role="group" aria-label={group}>
            <p class="search-group" aria-hidden>{group}{total > items.length && <span>{items.length} of {total}</span>}</p>
            {items.map((item) => <Option key={idOf(item)} {...{ item, terms, pick, go }} active={idOf(item) === active} />)}
          </div>
        ))}
      </div>
      {ids.length === 0 && (loading ? <Empty title="Searching…" /> : (
        <Empty title="Nothing matches">Try a part of a name, an image, a host or an IP address.</Empty>
      ))}
      <p class="hidden-text" role="status">{terms.length > 0 && !loading && count(ids.length, "result")}</p>
      {failures.length > 0 && (
        <p class="search-failure warn toned" role="alert">
          Could not read {failures.map(([part]) => part).join(", ")}. {failures[0]?.[1]}
        </p>
      )}
      <p class="search-keys soft" aria-hidden>
        <kbd>↑</kbd><kbd>↓</kbd> select <kbd>Enter</kbd> open <kbd>Esc</kbd> close
      </p>
    </dialog>
  );
}

interface OptionProps {
  item: Item;
  terms: string[];
  active: boolean;
  pick: (id: string) => void;
  go: (item: Item) => void;
}

function Option({ item, terms, active, pick, go }: OptionProps) {
  const id = idOf(item), Icon = iconOf(item);
  return (
    <a id={id} role="option" aria-selected={active} tabIndex={-1} href={item.href}
      onPointerMove={() => { pick(id); }} onClick={() => { go(item); }}>
      <Icon size={16} aria-hidden />
      <span class="search-name clip">
        {marked(item.name, terms).map((part, i) => (i % 2 ? <mark key={i}>{part}</mark> : part))}
      </span>{" "}
      <span class="search-detail soft clip">{[item.namespace, item.detail].filter(Boolean).join(" · ")}</span>{" "}
      {item.state && <StateMark state={item.state} />}
    </a>
  );
}
