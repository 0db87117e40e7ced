// The site's backup schedule, between its form and its route.

import { count } from "../../model/format";

export const scheduleRoute = "/rookery/v1/backup-schedule";

export interface Destination {
  kind: "disk" | "share" | "bucket";
  peer: string;
  folder: string;
  /** With its prefix. */
  bucket: string;
  endpoint: string;
  region: string;
}

/** Reads PEER:/PATH, /PATH or s3://BUCKET/PREFIX?endpoint=…&region=… */
export function destinationOf(address = ""): Destination {
  const blank: Destination = { kind: "disk", peer: "", folder: "", bucket: "", endpoint: "", region: "" };
  const [, bucket, query] = /^s3:\/\/([^?]*)(.*)/.exec(address) ?? [], named = new URLSearchParams(query);
  if (bucket) return { ...blank, kind: "bucket", bucket, endpoint: named.get("endpoint") ?? "", region: named.get("region") ?? "" };
  const [, peer = "", folder = address] = /^([^/:]+):(.*)/.exec(address) ?? [];
  return { ...blank, kind: address && !peer ? "share" : "disk", peer, folder };
}

/** The inverse of destinationOf. Providers often show an endpoint without its scheme. */
export function addressOf({ kind, peer, folder, bucket, endpoint, region }: Destination): string {
  if (kind !== "bucket") return (kind === "disk" ? `${peer}:` : "") + folder.trim();
  const server = endpoint.trim().replace(/^(?!$|.*:\/\/)/, "https://");
  const query = [server && `endpoint=${server}`, region.trim() && `region=${region.trim()}`].filter(Boolean).join("&");
  return `s3://${bucket.trim().replace(/^s3:\/\//, "")}${query && `?${query}`}`;
}

/** An interval in nanoseconds, to follow "every". */
export function interval(every: number): string {
  const minutes = Math.round(every / 60e9);
  const [n, unit] = minutes % 1440 === 0 ? [minutes / 1440, "day"]
    : minutes % 60 === 0 ? [minutes / 60, "hour"] : [minutes, "minute"];
  return n === 1 ? unit : count(n, unit);
}

/** 130 random bits, in letters that can be copied by hand. */
export const newPassphrase = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(26)), (byte) => "ABCDEFGHJKLMNPQRSTUVWXYZ23456789"[byte % 32]).join("");
