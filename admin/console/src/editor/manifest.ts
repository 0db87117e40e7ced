// Reads the objects of a manifest as kubectl does.

import { parseAllDocuments, type Document, type YAMLError } from "yaml";
import { at, isFields, textAt, type Fields, type Json } from "./json";
import { slipIn } from "./slips";
import { Unreadable, valueOf } from "./yaml";

/** An object as its author has written it. */
export interface Manifest extends Fields {
  apiVersion: string;
  kind: string;
  metadata: Fields & { name: string; namespace?: string };
}

/** `document` and `line` count from 1; the line is that of the whole text. */
export interface Mistake {
  document: number;
  line: number;
  message: string;
}

export const describe = ({ document, line, message }: Mistake) => `Document ${document}, line ${line}: ${message}.`;

/** The objects in YAML or JSON, with Lists unpacked. Use them only if there are no errors. */
export function readManifest(written: string): { objects: Manifest[]; errors: Mistake[] } {
  const objects: Manifest[] = [];
  const errors = eachDocument(written, (document) => {
    for (const object of unpacked(valueOf(document))) {
      const lack = lackOf(object);
      if (lack && document.contents) throw new Unreadable(document.contents, lack);
      objects.push(object as Manifest);
    }
  });
  return { objects, errors };
}

/** The errors of syntax in any YAML. */
export const syntaxErrors = (written: string) => eachDocument(written, () => undefined);

function eachDocument(written: string, visit: (document: Document.Parsed) => void): Mistake[] {
  const text = written.replace(/\r\n?/g, "\n").replace(/^\ufeff/gm, ""); // files that were joined have a mark each
  const errors: Mistake[] = [];
  let number = 0;
  for (const [start, part] of parts(text)) {
    for (const document of parseAllDocuments(part, { schema: "failsafe", prettyErrors: false })) {
      number++;
      const [from, , to] = document.range;
      const fail = (where: number, what: string) => {
        const slip = slipIn(part.slice(from, Math.min(to, endOfLine(part, where, document.contents?.range[0]))));
        const offset = start + (slip ? from + slip.offset : where);
        errors.push({ document: number, line: text.slice(0, offset).split("\n").length, message: slip?.message ?? what });
      };
      const [first] = document.errors; // the others mostly follow from it
      try {
        if (first) fail(first.pos[0], messageOf(first));
        else visit(document);
      } catch (thrown) {
        if (!(thrown instanceof Unreadable)) throw thrown;
        fail(thrown.offset, thrown.message);
      }
    }
  }
  return errors;
}

/** An error's cause is not below its line, unless the error is about the whole object, which begins at `first`. */
const endOfLine = (text: string, offset: number, first?: number) => (offset === first ? Infinity : `${text}\n`.indexOf("\n", offset));

const messageOf = ({ code, message }: YAMLError) =>
  (code === "DUPLICATE_KEY"
    ? "This key is there twice; remove one, or begin a new document with ---"
    : message).replace(/\.$/, "");

/** The text with its offset; or, if it is several JSON objects in a row, as jq prints them, each with its own. */
function parts(text: string): [number, string][] {
  if (!/^\s*\{\s*"/.test(text) || /^---/m.test(text)) return [[0, text]];
  const starts: number[] = [];
  let depth = 0;
  for (const { 0: token, index } of text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}]/g)) {
    if (token === "{" && depth++ === 0) starts.push(index);
    if (token === "}") depth--;
  }
  return starts.map((start, i) => [start, text.slice(start, starts[i + 1])]);
}

/** The items of a list such as a PodList need not say their kind. */
function unpacked(value: Json): Json[] {
  const items = at(value, "items"), kind = textAt(value, "kind");
  if (!kind.endsWith("List") || !(Array.isArray(items) || items === null)) return value === null ? [] : [value];
  const implied = kind === "List" ? {} : { apiVersion: at(value, "apiVersion"), kind: kind.slice(0, -4) };
  return (items ?? []).flatMap((item) => unpacked(isFields(item) ? { ...implied, ...item } : item));
}

function lackOf(object: Json): string | undefined {
  if (!isFields(object)) return "This is not an object with apiVersion, kind and metadata";
  if (!object.kind && isFields(object.services)) return "This looks like a Compose file, not a Kubernetes manifest";
  if (textAt(object, "apiVersion").startsWith("kustomize.config.k8s.io/") || (!object.kind && object.resources)) {
    return "This is a kustomization.yaml; remove it, or deploy its directory from Git, which runs Kustomize";
  }
  if (!at(object, "metadata", "name") && at(object, "metadata", "generateName")) {
    return "Apply needs metadata.name, not generateName";
  }
  for (const path of ["apiVersion", "kind", "metadata.name", "metadata.namespace"]) {
    const value = at(object, ...path.split(".")) ?? "";
    if (typeof value !== "string") return `${path} must be text; put it in quotes`;
    if (!value && path !== "metadata.namespace") return `${path} is missing`;
    if (/^\.\.?$/.test(value)) return `${path} may not be "${value}"`;
  }
  const annotations = at(object, "metadata", "annotations") ?? {};
  return isFields(annotations) ? undefined : "metadata.annotations must be a map";
}
