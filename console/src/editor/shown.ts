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
  return { ...without(object, "status"), metadata: keysOf(annotations).length > 0 ? { ...metadata, annotations } : metadata };
}

export const isSecret = (object: unknown) => at(object, "kind") === "Secret" && (at(object, "apiVersion") ?? "v1") === "v1";

/** Two versions of an object as texts for a Diff; null stands for none. */
export function comparable(before: object | null, after: object | null): { before: string; after: string } {
  const text = (one: object | null, other: object | null, word: string) =>
    (one ? toYaml(isSecret(one) ? masked(essence(one), other, word) : essence(one)) : "");
  return { before: text(before, after, "old"), after: text(after, before, "new") };
}

/** Other tools than kubectl keep a copy of the whole object in an annotation too. */
const isCopy = (text: string) => /"(data|stringData)"\s*:/.test(text);

function masked(secret: Fields, other: object | null, word: string): Fields {
  const mask = (path: string[], hides: (text: string) => boolean = () => true): Json | undefined => {
    const values = at(secret, ...path);
    if (!isFields(values)) return values === undefined ? undefined : "(hidden)";
    return Object.fromEntries(Object.entries(values).map(([key, value]) => {
      const changed = (at(other, ...path, key) ?? value) !== value;
      return [key, hides(textAt(values, key)) ? (changed ? `(hidden, ${word} value)` : "(hidden)") : value];
    }));
  };
  const metadata = { ...without(secret.metadata), annotations: mask(["metadata", "annotations"], isCopy) };
  return { ...secret, metadata, data: mask(["data"]), stringData: mask(["stringData"]) };
}
