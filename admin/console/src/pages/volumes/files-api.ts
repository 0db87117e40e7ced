// Requests for the files of a volume. The types follow those of the package volume/files/fileops.

import { ask, read, url } from "../../api/client";
import { decoded } from "../../editor/file";
import { printable } from "../../model/format";
import { download } from "../../ui/download";

/** Before its ID, it names kept data in the place of a snapshot. */
export const keptPrefix = "kept/";

/** A path in a claim, or in one of its snapshots. The empty path is the top folder. */
export interface FilePath {
  namespace: string;
  claim: string;
  snapshot: string;
  path: string;
  readOnly?: boolean;
  /** In the claim of a single mounted file: the real name of `claimedFile`. */
  single?: string;
}

export const claimedFile = "file";

export interface Entry {
  name: string;
  kind: "file" | "directory" | "symlink" | "special";
  size: number;
  modified: string;
  uid: number;
  gid: number;
  mode: number;
  etag: string;
  torn?: boolean;
}

export interface Listing {
  items: Entry[];
  truncated?: boolean;
  /** Escaped already. A primary of an earlier version has none. */
  next?: string;
}

export const below = (at: FilePath, name: string): FilePath => ({ ...at, path: at.path ? `${at.path}/${name}` : name });

/** For people to read: it is not the name for a request. */
export const nameOf = ({ path, single }: FilePath) =>
  printable(single && path === claimedFile ? single : path.slice(path.lastIndexOf("/") + 1));

export function routeOf({ namespace, claim, snapshot, path }: FilePath) {
  const of = (name: string) => url`/rookery/v1/namespaces/${namespace}/files/${name}?path=${path}`;
  if (snapshot.startsWith(keptPrefix)) return of(claim) + url`&kept=${snapshot.slice(keptPrefix.length)}`;
  return snapshot ? `${of(snapshot)}&snapshot` : of(claim);
}

export const pageOf = ({ namespace, claim, snapshot, path }: FilePath, as: "folder" | "file" = "folder") =>
  url`#/volume/${namespace}/${claim}/files?${as}=${path}` + (snapshot && url`&snapshot=${snapshot}`);

/** Reads the pages of a folder until it has so many entries. */
export async function list(at: FilePath, enough: number, signal: AbortSignal): Promise<Listing> {
  let all: Listing = { items: [] };
  do {
    const page = await read<Listing>(`${routeOf(at)}&op=list&after=${all.next ?? ""}`, { signal });
    all = { ...page, items: all.items.concat(page.items) };
  } while (all.next && all.items.length < enough);
  return all;
}

/** Replaces the version with that ETag, or creates a file if there is none. It returns the new ETag. */
export async function put(at: FilePath, body: Blob | string, etag?: string): Promise<string> {
  const headers: HeadersInit = etag ? { "If-Match": etag } : { "If-None-Match": "*" };
  const answer = await ask(routeOf(at), { method: "PUT", type: "application/octet-stream", body, headers });
  return answer.headers.get("ETag") ?? "";
}

const brokenOff = () => { throw new Error("The download broke off: the file or its volume may have changed. Try again."); };

/** Of a snapshot it can be an archive of a folder. */
export async function downloadFile(at: FilePath, archive = false): Promise<void> {
  const answer = await ask(routeOf(at) + (archive ? "&op=archive" : ""));
  download(archive ? `${nameOf(at) || "files"}.tar` : nameOf(at), await answer.blob().catch(brokenOff));
}

export interface Version {
  etag: string;
  /** Undefined unless it is text in UTF-8, of 1 MiB at most. */
  text?: string;
  large?: boolean;
}

export async function readText(at: FilePath): Promise<Version> {
  const answer = await ask(routeOf(at)), etag = answer.headers.get("ETag") ?? "";
  if (Number(answer.headers.get("Content-Length")) > 1 << 20) {
    await answer.body?.cancel();
    return { etag, large: true };
  }
  const bytes = new Uint8Array(await answer.arrayBuffer().catch(brokenOff));
  return { etag, text: bytes.includes(0) ? undefined : decoded(bytes) };
}
