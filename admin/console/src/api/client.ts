// Asks the API of this peer, with the token of whoever has signed in.

import { setClock } from "./clock";
import { inTurn, token } from "./token";

/** A request that has failed. `code` is the HTTP status, or 0 if the peer did not answer. */
export class Failure extends Error {
  constructor(readonly code: number, message: string) {
    super(message);
  }
}

/** What was thrown, as a Failure. */
export function failureOf(thrown: unknown): Failure {
  return thrown instanceof Failure ? thrown : new Failure(0, thrown instanceof Error ? thrown.message : String(thrown));
}

export interface Options {
  method?: string;
  /** A string or a Blob is sent as it is, anything else as JSON. */
  body?: unknown;
  type?: string;
  accept?: string;
  headers?: Record<string, string>;
  signal?: AbortSignal;
  /** The request goes on if the tab is closed. */
  keepalive?: boolean;
  /** In place of the session's; null: none. */
  token?: string | null;
}

/** A template tag for paths and hash routes. What is put in is escaped, so that it stays one segment. */
export const url = (text: TemplateStringsArray, ...parts: (string | number)[]) =>
  String.raw({ raw: text }, ...parts.map((part) => encodeURIComponent(part)));

/** The answer to a request, if it is 2xx; else it throws a Failure. A token that is refused ends the session. */
export async function ask(path: string, options: Options = {}): Promise<Response> {
  const { method, body, signal, keepalive, type = "application/json", accept = "application/json" } = options;
  const shown = options.token === undefined ? token.peek() : options.token;
  const headers = new Headers({ Accept: accept, ...options.headers });
  if (shown) headers.set("Authorization", `Bearer ${shown}`);
  if (body !== undefined) headers.set("Content-Type", type);
  const text = body === undefined || typeof body === "string" || body instanceof Blob ? body : JSON.stringify(body);
  const sent = Date.now();
  const answer = await fetch(path, { method, headers, signal, keepalive, body: text, cache: "no-store" }).catch((thrown: unknown) => {
    throw signal?.aborted ? thrown : new Failure(0, unanswered(method));
  });
  setClock(answer.headers.get("Date"), sent, Date.now());
  if (answer.ok) return answer;
  if (answer.status === 401 && shown && shown === token.peek()) {
    await inTurn(() => { if (shown === token.peek()) token.value = null; }); // a new password's token may be on its way
  }
  throw new Failure(answer.status, said(await answer.text()) || `${path}: status ${answer.status}`);
}

const unanswered = (method = "GET") =>
  "This peer does not answer." + (method === "GET" ? "" : " The request may have reached it: look before you try again.");

/** The message in a Kubernetes Status, in an error of /rookery/v1, or in plain text. */
function said(body: string): string {
  try {
    const { message, error } = JSON.parse(body) as { message?: string; error?: string };
    return message ?? error ?? body;
  } catch {
    return body.trim();
  }
}

/** The JSON of an answer; undefined if it has no body. */
export async function read<T>(path: string, options?: Options): Promise<T> {
  const text = await (await ask(path, options)).text();
  return (text ? JSON.parse(text) : undefined) as T;
}

export const post = <T = unknown>(path: string, body: unknown = {}) => read<T>(path, { method: "POST", body });

export const remove = (path: string, body?: unknown) => read<unknown>(path, { method: "DELETE", body });

/** Sends a JSON merge patch. With `metadata.resourceVersion` in it, it fails if somebody else was faster. */
export const merge = <T = unknown>(path: string, body: unknown) =>
  read<T>(path, { method: "PATCH", type: "application/merge-patch+json", body });

/** Yields the whole lines of an answer as they arrive, as many at once as have come. */
export async function* lines(answer: Response): AsyncGenerator<string[]> {
  if (!answer.body) return;
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const all = (rest + chunk.value).split("\n");
    rest = all.pop() ?? "";
    if (all.length > 0) yield all;
  }
  if (rest) yield [rest];
}

/** Waits so many milliseconds, or until the signal aborts. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    signal?.addEventListener("abort", end);
  });
}
