// JSON whose integers keep all their 64 bits: those that a number cannot hold are bigints.

export type Json = null | boolean | number | bigint | string | Json[] | Fields;
export interface Fields { [key: string]: Json | undefined }

export const isFields = (value: unknown): value is Fields =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** The value below some keys. A key such as "constructor" is a key like any other. */
export function at(value: unknown, ...keys: string[]): Json | undefined {
  for (const key of keys) value = isFields(value) && Object.hasOwn(value, key) ? value[key] : undefined;
  return value as Json | undefined;
}

/** The text below some keys; "" if there is none. */
export function textAt(value: unknown, ...keys: string[]): string {
  const found = at(value, ...keys);
  return typeof found === "string" ? found : "";
}

/** The keys of several maps, each once. */
export const keysOf = (...maps: unknown[]) =>
  [...new Set(maps.flatMap((map) => (isFields(map) ? Object.keys(map) : [])))];

export const integer = (n: bigint) => (Number.isSafeInteger(Number(n)) ? Number(n) : n);

/** Matches a string, or else a number, of JSON. */
const token = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

export function fromJson(text: string): Json {
  if (!/\d{16}/.test(text)) return JSON.parse(text) as Json;
  const mark = `integer ${Math.random()} `;
  const marked = text.replace(token, (found) => (/^-?\d{16,}$/.test(found) ? `"${mark}${found}"` : found));
  const revive = (_: string, v: unknown) =>
    (typeof v === "string" && v.startsWith(mark) ? integer(BigInt(v.slice(mark.length))) : v);
  return JSON.parse(marked, revive) as Json;
}

/** Writes as Go does, with sorted keys, so that equal values are equal texts, here and in kubectl. */
export function toJson(value: unknown): string {
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return `[${value.map(toJson).join(",")}]`;
  if (isFields(value)) {
    const keys = Object.keys(value).filter((key) => value[key] !== undefined).sort();
    return `{${keys.map((key) => `${toJson(key)}:${toJson(value[key])}`).join(",")}}`;
  }
  return JSON.stringify(value ?? null)
    .replace(/[<>&\u2028\u2029]/g, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

export const same = (a: unknown, b: unknown) => toJson(a) === toJson(b);
