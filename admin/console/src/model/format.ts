// Numbers and times as people read them.

const digits = (n: number) => String(Number(n.toFixed(n < 10 ? 1 : 0)));

/** "1.5 GiB" */
export function bytes(n: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, Math.abs(n))) / 10));
  return `${digits(n / 1024 ** power)} ${units[power] ?? ""}`;
}

/** What is requested or installed: "250m" or "1.5 cores" */
export const cores = (n: number) => (n < 0.9995 ? `${digits(n * 1000)}m` : count(Number(digits(n)), "core"));

/** The load of so many cores, as "25 %" of one, as `docker stats` has it, or of more. */
export function load(n: number, of = 1): string {
  const percent = (100 * n) / of;
  return percent > 0 && percent < 0.05 ? "< 0.1 %" : `${digits(percent)} %`;
}

/** "1 pod", "2 pods" */
export const count = (n: number, one: string, many = `${one}s`) => `${n.toLocaleString("en")} ${n === 1 ? one : many}`;

/** "45 s", "12 min", "5 h", "3 d" */
export function duration(seconds: number): string {
  const s = Math.max(0, seconds);
  if (s < 100) return `${Math.floor(s)} s`;
  if (s < 6000) return `${Math.floor(s / 60)} min`;
  return s < 172_800 ? `${Math.floor(s / 3600)} h` : `${Math.floor(s / 86_400)} d`;
}

/** A date and time in the browser's zone and language. */
export const moment = (time: string | number) =>
  new Date(time).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });

const suffixes: Record<string, number> = {
  n: 1e-9, u: 1e-6, m: 1e-3, "": 1, k: 1e3, M: 1e6, G: 1e9, T: 1e12, P: 1e15, E: 1e18,
  Ki: 2 ** 10, Mi: 2 ** 20, Gi: 2 ** 30, Ti: 2 ** 40, Pi: 2 ** 50, Ei: 2 ** 60,
};

/** The number that a Kubernetes quantity such as "500m" or "2Gi" stands for; undefined if it is none. */
export function quantity(text: string | undefined): number | undefined {
  const [, number, suffix = ""] = /^([+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?)([numkMGTPE]|[KMGTPE]i)?$/.exec(text ?? "") ?? [];
  return number === undefined ? undefined : Number(number) * (suffixes[suffix] ?? 1);
}

/** The quantity for a size that may be written as for Docker: "512Mi" for "512m" or "512 MB". Other text stays. */
export function sizeOf(text: string): string {
  const [, number, unit = ""] = /^([\d.]+) *([kmgt])i?b?$/i.exec(text) ?? [];
  return number === undefined || /\d[kMGT]$/.test(text) ? text : `${number}${unit.toUpperCase()}i`;
}

const collator = new Intl.Collator("en", { numeric: true });

/** Orders text so that "db-2" comes before "db-10". */
export const byText = (a: string, b: string) => collator.compare(a, b);

/** The items by a key. */
export function groupBy<T>(items: readonly T[], keyOf: (item: T) => string | undefined): Map<string | undefined, T[]> {
  const groups = new Map<string | undefined, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    const group = groups.get(key);
    if (group) group.push(item);
    else groups.set(key, [item]);
  }
  return groups;
}

/** A foreign name, with escapes for the characters that are invisible or reorder text. */
export const printable = (name: string) =>
  name.replace(/[\p{Cc}\p{Bidi_Control}]/gu, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);
