// What the search shows for a query, and in which order.

import { byText, groupBy } from "../../model/format";
import type { State } from "../../model/pods";

/** Groups whose best matches are equally good come in this order. */
export const groups = [
  "Applications", "Projects", "Pages", "Machines", "Addresses", "Volumes", "Sources", "Configuration", "Namespaces",
  "Services", "Pods", "Kinds",
] as const;

export interface Item {
  group: (typeof groups)[number];
  name: string;
  /** It has no page of its own: `href` is a list. */
  listed?: boolean;
  href: string;
  /** Shown beside the name, and searched. */
  detail?: string;
  namespace?: string;
  /** Searched, not shown: an image, an address, another word for it. */
  words?: string;
  state?: State;
}

export interface Found {
  group: Item["group"];
  items: Item[];
  /** How many match, shown or not. */
  total: number;
}

/** The words of a query. "shop/orders" is two, and a pasted URL is its host and the parts of its path. */
export const termsOf = (query: string) => query.toLowerCase().replace(/https?:\/\//g, "").split(/[\s/]+/).filter(Boolean);

const beginsAWord = (text: string, term: string) =>
  ` ${text}`.split(term).slice(0, -1).some((before) => /[^a-z0-9]$/.test(before));

/** How well an item matches all terms; 0: one does not match. The name counts more than what is beside it. */
function scoreOf(item: Item, terms: string[]): number {
  const name = item.name.toLowerCase();
  const beside = [item.detail, item.namespace, item.group, item.words].join(" ").toLowerCase();
  const scores = terms.map((term): number => {
    if (name.startsWith(term)) return name === term ? 10 : 8;
    if (name.includes(term)) return beginsAWord(name, term) ? 6 : 3;
    return beginsAWord(beside, term) ? 2 : 0;
  });
  return scores.includes(0) ? 0 : scores.reduce((sum, score) => sum + score, 0);
}

/** So many items of a group are shown: of one among several, and of the only one. */
const few = 5, many = 50;

/** The matches by group, the best first. Among equals, those of the namespace `near` come first. */
export function rank(items: Item[], query: string, near = ""): Found[] {
  const terms = termsOf(query);
  const away = (item: Item) => Number(item.namespace !== near);
  const matches = items.map((item) => ({ item, score: scoreOf(item, terms) })).filter(({ score }) => score > 0);
  matches.sort((a, b) => b.score - a.score || groups.indexOf(a.item.group) - groups.indexOf(b.item.group)
    || away(a.item) - away(b.item) || byText(a.item.name, b.item.name) || byText(a.item.href, b.item.href));
  const byGroup = groupBy(matches.map(({ item }) => item), (item) => item.group);
  return [...byGroup].map(([group, all]) => (
    { group: group as Item["group"], items: all.slice(0, byGroup.size === 1 ? many : few), total: all.length }
  ));
}

/** A text in parts, of which every second one is a term. */
export function marked(text: string, terms: string[]): string[] {
  if (terms.length === 0) return [text];
  const any = [...terms].sort((a, b) => b.length - a.length).map((term) => term.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"));
  return text.split(new RegExp(`(${any.join("|")})`, "i"));
}
