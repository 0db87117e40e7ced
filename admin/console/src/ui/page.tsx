// The parts that pages are made of.

import { ChevronRight } from "lucide-preact";
import { Fragment, type ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import "./page.css";

interface Header {
  /** It is the tab's title too. */
  title: string;
  /** The pages above it, as pairs of text and address. */
  above?: [string, string][];
  /** Beside the title. */
  badges?: ComponentChildren;
  actions?: ComponentChildren;
  /** A line below the title. */
  children?: ComponentChildren;
}

export function PageHeader({ title, above, badges, actions, children }: Header) {
  useEffect(() => { document.title = `${title} · Rookery`; }, [title]);
  return (
    <div class="page-header">
      <div class="page-title">
        {above && (
          <nav class="crumbs" aria-label="Pages above this one">
            {above.map(([text, href]) => (
              <Fragment key={href + text}><a href={href}>{text}</a><ChevronRight size={13} aria-hidden /></Fragment>
            ))}
          </nav>
        )}
        <div class="row"><h1>{title}</h1>{badges}</div>
        {children && <div class="soft">{children}</div>}
      </div>
      {actions && <div class="row">{actions}</div>}
    </div>
  );
}

export interface Tab {
  label: string;
  href: string;
  current: boolean;
  count?: number;
}

/** The parts of a page, each with an address of its own. Tabs that are false are left out. */
export function Tabs({ label, tabs }: { label: string; tabs: (Tab | false)[] }) {
  return (
    <nav class="tabs" aria-label={label}>
      {tabs.map((tab) => tab && (
        <a key={tab.href} href={tab.href} aria-current={tab.current ? "page" : undefined}>
          {tab.label}{!!tab.count && <span class="tab-count">{tab.count}</span>}
        </a>
      ))}
    </nav>
  );
}

interface CardProps {
  title?: string;
  actions?: ComponentChildren;
  /** The content reaches the edges, as a table does. */
  flush?: boolean;
  class?: string;
  children?: ComponentChildren;
}

export function Card({ title, actions, flush, class: more = "", children }: CardProps) {
  return (
    <section class={`card ${more}`} aria-label={title}>
      {(title ?? actions) && <div class="card-title">{title && <h2>{title}</h2>}{actions && <div class="row">{actions}</div>}</div>}
      <div class={flush ? "card-flush" : "card-body stack"}>{children}</div>
    </section>
  );
}

/** Names with their values. One whose value is empty is left out. */
export function Facts({ facts }: { facts: [string, ComponentChildren][] }) {
  return (
    <dl class="facts">
      {facts.filter(([, value]) => value === 0 || !!value)
        .map(([name, value]) => <Fragment key={name}><dt>{name}</dt><dd>{value}</dd></Fragment>)}
    </dl>
  );
}
