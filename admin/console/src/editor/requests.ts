// Reads and writes whole objects, without rounding their integers.

import { ask, Failure, failureOf } from "../api/client";
import { explained } from "./decoding";
import { fromJson, toJson, type Fields } from "./json";

/** The object at a path; null if there is none. */
export async function current(path: string): Promise<Fields | null> {
  try {
    return fromJson(await (await ask(path)).text()) as Fields;
  } catch (thrown) {
    if (failureOf(thrown).code === 404) return null;
    throw thrown;
  }
}

export interface Written {
  object: Fields;
  warnings: string[];
}

/** kubectl's own field manager for an apply, so that either can go on from the other; and the one for edits. */
export type Manager = "kubectl-client-side-apply" | "console";

/** Creates or replaces an object. Unknown fields are refused. */
export async function write(
  method: "POST" | "PUT", path: string, object: Fields, manager: Manager, dryRun: boolean,
): Promise<Written> {
  const query = `?fieldValidation=Strict&fieldManager=${manager}${dryRun ? "&dryRun=All" : ""}`;
  const answer = await ask(path + query, { method, body: toJson(object) }).catch((thrown: unknown) => {
    const { code, message } = failureOf(thrown);
    throw new Failure(code, code === 400 ? explained(message, object) : message);
  });
  return { object: fromJson(await answer.text()) as Fields, warnings: warningsIn(answer.headers.get("Warning") ?? "") };
}

/** The texts of Warning headers (RFC 7234), which the browser has joined and read as Latin-1. */
export const warningsIn = (header: string) => [...header.matchAll(/299 \S+ "((?:[^"\\]|\\.)*)"/g)].map(([, text = ""]) =>
  new TextDecoder().decode(Uint8Array.from(text.replace(/\\(.)/g, "$1"), (c) => c.charCodeAt(0))));
