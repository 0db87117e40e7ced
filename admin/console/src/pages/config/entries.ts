// The keys of a ConfigMap or Secret. A value that is not edited is written back byte for byte.

import { decoded } from "../../editor/file";

export type ConfigKind = "ConfigMap" | "Secret";

export interface Values {
  data?: Record<string, string>;
  binaryData?: Record<string, string>;
}

/** A value is text, or else bytes. */
export interface Entry {
  key: string;
  value: string | Uint8Array<ArrayBuffer>;
}

export const bytesOf = (value: Entry["value"]) => (typeof value === "string" ? new TextEncoder().encode(value) : value);

const fromBase64 = (text: string) => Uint8Array.from(atob(text), (c) => c.charCodeAt(0));

export const toBase64 = (value: Entry["value"]) =>
  btoa(Array.from(bytesOf(value), (byte) => String.fromCharCode(byte)).join(""));

/** Bytes are text if they are UTF-8 without control characters. */
export function valueOf(bytes: Uint8Array<ArrayBuffer>): Entry["value"] {
  const text = decoded(bytes);
  return text === undefined || /[^\P{Cc}\t\n\r]/u.test(text) ? bytes : text;
}

export function entriesOf(kind: ConfigKind, { data = {}, binaryData = {} }: Values): Entry[] {
  return [
    ...Object.entries(data).map(([key, text]) => ({ key, value: kind === "Secret" ? valueOf(fromBase64(text)) : text })),
    ...Object.entries(binaryData).map(([key, text]) => ({ key, value: fromBase64(text) })),
  ].sort((a, b) => (a.key < b.key ? -1 : 1));
}

/** The fields that hold the entries. One that would be empty is undefined, as the API has it. */
export function valuesOf(kind: ConfigKind, entries: Entry[]): Values {
  const map = (pairs: [string, string][]) => (pairs.length > 0 ? Object.fromEntries(pairs) : undefined);
  const encoded = (some: Entry[]) => map(some.map(({ key, value }) => [key, toBase64(value)]));
  if (kind === "Secret") return { data: encoded(entries) };
  return {
    data: map(entries.flatMap(({ key, value }): [string, string][] => (typeof value === "string" ? [[key, value]] : []))),
    binaryData: encoded(entries.filter(({ value }) => typeof value !== "string")),
  };
}

/** What is wrong with a key, if anything. */
export function keyError(key: string, all: Entry[]): string | undefined {
  if (!/^[\w.-]{1,253}$/.test(key) || /^\.(\.|$)/.test(key)) return "A key has letters, digits, '-', '_' and '.'.";
  return all.filter((entry) => entry.key === key).length > 1 ? "This key is there twice." : undefined;
}

/** The API's limit for all values of an object together, in bytes. */
export const largest = 1 << 20;

/** The value of `.dockerconfigjson` for one registry. */
export const registryLogin = (server: string, username: string, password: string) =>
  JSON.stringify({ auths: { [server]: { username, password, auth: toBase64(`${username}:${password}`) } } });
