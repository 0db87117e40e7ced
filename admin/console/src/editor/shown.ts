// What is shown of an object: not the server's bookkeeping, and in a difference never a Secret's values.

import { at, isFields, keysOf, textAt, type Fields, type Json } from "./json";
import { toYaml } from "./yaml";

export const lastApplied = "kubectl.kubernetes.io/last-applied-configuration";

const bookkeeping = ["managedFields", "resourceVersion", "uid", "generation", "creationTimestamp", "selfLink"];

export const without = (map: unknown, ...keys: string[]): Fields =>
  Object.fromEntries(Object.entries(isFields(map) ? map : {}).filter(([key]) => !keys.includes(key)));

/** What people write of an object: all but its status and bookkeeping. */
export function essence(object: unknown): Fields {
  const annotations = without(at(object, "metadata", "annotations"), lastApplied);
  const metadata = without(at(object, "metadata"), "annotations", ...bookkeeping);
  return {
    ...without(object, "status"), metadata: keysOf(annotations).length > 0 ? { ...metadata, annotations } : metadata,
  };
}

export const isSecret = (object: unknown) =>
  at(object, "kind") === "Secret" && (at(object, "apiVersion") ?? "v1") === "v1";

/** Two versions of an object as texts for a Diff; null stands for none. */
export function comparable(before: object | null, after: object | null): { before: string; after: string } {
  const text = (one: object | null, other: object | null, word: string) =>
    (one ? toYaml(masked(essence(one), other, word)) : "");
  return { before: text(before, after, "old"), after: text(after, before, "new") };
}

/** Other tools than kubectl keep a copy of the whole object in an annotation too. */
const isCopy = (text: string) => /"(data|stringData)"\s*:/.test(text);

/** Puts a word in the place of a Secret's values and of a ConfigMap's binary ones. It says which differ from `other`'s. */
function masked(object: Fields, other: object | null, age: string): Fields {
  const mask = (word: string, path: string[], hides: (text: string) => boolean = () => true): Json | undefined => {
    const values = at(object, ...path);
    if (!isFields(values)) return values === undefined ? undefined : `(${word})`;
    return Object.fromEntries(Object.entries(values).map(([key, value]) => {
      const changed = (at(other, ...path, key) ?? value) !== value;
      return [key, hides(textAt(values, key)) ? (changed ? `(${word}, ${age} value)` : `(${word})`) : value];
    }));
  };
  if (object.kind === "ConfigMap") return { ...object, binaryData: mask("binary", ["binaryData"]) };
  if (!isSecret(object)) return object;
  const metadata = { ...without(object.metadata), annotations: mask("hidden", ["metadata", "annotations"], isCopy) };
  return { ...object, metadata, data: mask("hidden", ["data"]), stringData: mask("hidden", ["stringData"]) };
}
