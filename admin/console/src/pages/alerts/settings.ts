// Changes the text of alerts.yaml, and keeps its comments. The API says whether the result is valid.

import { isMap, isSeq, parseDocument, visit, YAMLMap, type Document } from "yaml";

export type Kind = "ntfy" | "discord" | "telegram" | "gotify" | "pushover" | "matrix" | "webhook" | "mail" | "heartbeat";

/** What the form has. Only the fields of its kind count. */
export interface Draft {
  kind: Kind;
  /** The receiver exists, and keeps what is empty here. */
  editing?: boolean;
  /** The name of the whole site; empty: it stays. */
  site: string;
  name: string;
  severity: "warning" | "critical";
  url: string;
  token: string;
  chat: string;
  user: string;
  room: string;
  server: string;
  from: string;
  to: string;
  username: string;
  password: string;
}

function parsed(text: string): Document {
  const document: Document = parseDocument(text, { version: "1.1" }); // as Go reads it: a receiver named "no" needs quotes
  const [error] = document.errors;
  if (error) throw new Error(`The settings are not valid YAML: ${error.message}`);
  if (!isMap(document.contents)) document.contents = new YAMLMap();
  return document;
}

function indexOf(document: Document, name: string | undefined): number {
  const list = document.get("receivers");
  return isSeq(list) ? list.items.findIndex((receiver) => isMap(receiver) && receiver.get("name") === name) : -1;
}

/** The settings with a new or changed receiver, and its credentials under keys of the Secret that are not `taken`. */
export function withReceiver(text: string, draft: Draft, taken: string[]): { text: string; secrets: Record<string, string> } {
  const document = parsed(text), secrets: Record<string, string> = {};
  const { kind, name, severity } = draft, used = [...taken, ...secretKeys(text)];
  const hidden = (field: "url" | "token" | "user" | "password") => {
    if (!draft[field]) return undefined;
    const stem = `${kind === "heartbeat" ? kind : name}-${field}`;
    let secretKey = stem;
    for (let n = 2; used.includes(secretKey); n++) secretKey = `${stem}-${n}`;
    secrets[secretKey] = field === "password" ? draft[field] : draft[field].trim();
    return { secretKey };
  };
  const way = kind !== "mail" ? {
    url: hidden("url"), token: kind === "discord" ? undefined : hidden("token"),
    ...kind === "telegram" && { chat: draft.chat.trim() },
    ...kind === "pushover" && { user: hidden("user") },
    ...kind === "matrix" && { room: draft.room.trim() },
  } : {
    server: draft.server.trim(), from: draft.from.trim(), to: draft.to.split(",").map((to) => to.trim()).filter(Boolean),
    username: draft.username.trim() || undefined, password: hidden("password"),
  };
  const at = indexOf(document, name);
  if (draft.site.trim()) document.set("site", draft.site.trim());
  if (draft.editing) {
    const path = kind === "heartbeat" ? [kind] : ["receivers", at, kind];
    if (!document.hasIn(path)) throw new Error(`The settings have no ${name || kind} any more. Add it again.`);
    if (kind !== "heartbeat") document.setIn(["receivers", at, "severity"], severity);
    for (const [key, value] of Object.entries<unknown>(way)) {
      if (Array.isArray(value) ? value.length > 0 : value) document.setIn([...path, key], document.createNode(value));
    }
  } else if (kind === "heartbeat") {
    if (document.has(kind)) throw new Error("There is a heartbeat already. Edit that one.");
    document.set(kind, document.createNode({ ...way, interval: "1m" }));
  } else {
    if (at >= 0) throw new Error(`There is a receiver named ${name} already. Choose another name, or edit that one.`);
    if (!isSeq(document.get("receivers"))) document.set("receivers", document.createNode([]));
    document.addIn(["receivers"], document.createNode({ name, severity, [kind]: way }));
  }
  return { text: String(document), secrets };
}

/** The settings without a receiver, or without the heartbeat; null if nobody would be left to tell. */
export function withoutReceiver(text: string, name: string | undefined): string | null {
  const document = parsed(text), list = document.get("receivers"), receivers = isSeq(list) ? list.items : [];
  const at = indexOf(document, name);
  const found = name === undefined ? document.delete("heartbeat") : at >= 0 && document.deleteIn(["receivers", at]);
  if (!found) throw new Error(`The settings have no ${name === undefined ? "heartbeat" : `receiver ${name}`} any more.`);
  return receivers.length > 0 || document.get("heartbeat") ? String(document) : null;
}

/** The keys of the Secret that the settings name. */
export function secretKeys(text: string): string[] {
  const keys: string[] = [];
  visit(parsed(text), {
    Map(_, map) {
      const key = map.get("secretKey");
      if (typeof key === "string") keys.push(key);
    },
  });
  return keys;
}
