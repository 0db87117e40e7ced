// The answers of /rookery/v1/settings, and how they are shown.

export const route = "/rookery/v1/settings";

export interface Setting {
  key: string;
  group: string;
  type: string;
  usage: string;
  default: string;
  stored: boolean;
  value: string;
  own?: { peer: string; source: string; value: string }[];
  setBy?: string;
}

export interface Peer {
  name: string;
  state: "applied" | "pending" | "blocked" | "away" | "ignored";
  unused?: Record<string, string>;
  blocked?: string;
}

export interface SiteSettings {
  settings: Setting[];
  peers: Peer[];
  warnings?: string[];
}

/** The settings by their groups, in the daemon's order. Those with a page of their own are left out unless they are set. */
export function groupsOf(all: Setting[]): [string, Setting[]][] {
  const groups = new Map<string, Setting[]>();
  for (const s of all) {
    if (!s.setBy || s.stored || s.own) groups.set(s.group, [...groups.get(s.group) ?? [], s]);
  }
  return [...groups];
}

/** The machines' own values, one line for those that have the same from the same source. */
export function ownLines({ own = [] }: Pick<Setting, "own">): string[] {
  const peers = new Map<string, string[]>();
  for (const { peer, source, value } of own) {
    const line = `${value || "none"}, from the ${source} of `;
    peers.set(line, [...peers.get(line) ?? [], peer]);
  }
  return [...peers].map(([line, names]) => line + names.join(", "));
}

/** What there is to say of a machine that does not run with all settings. */
export function notesOf({ name, state, unused = {}, blocked = "" }: Peer): string[] {
  switch (state) {
    case "pending": return [`${name} restarts its daemon in its turn. Applications keep running.`];
    case "away": return [`${name} is away, and applies the settings when it is back.`];
    case "ignored": return [`${name} is starting.`];
    case "blocked": return [`${name} cannot restart by itself: ${blocked}`];
    case "applied": return Object.entries(unused).map(([key, why]) => `${name} runs without ${key}: ${why}`);
  }
}
