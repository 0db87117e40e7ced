// Three-way merges of objects: that of `kubectl apply`, and that of an edit with what others have changed meanwhile.

import { at, isFields, keysOf, same, textAt, toJson, type Fields, type Json } from "./json";

type Value = Json | undefined;

/** The groups with lists that merge item by item. In custom resources, as in kubectl, a list is one value. */
const strategic = (object: Fields) =>
  /^(v1$|(apps|batch|admissionregistration\.k8s\.io)\/)/.test(textAt(object, "apiVersion"));

/** The fields that tell the items of a list apart (`patchMergeKey` in Kubernetes' types), by the list's name. */
const mergeKeys = new Map<string, string[]>([
  ...[
    "containers", "initContainers", "ephemeralContainers", "env", "volumes", "imagePullSecrets", "resourceClaims",
    "schedulingGates", "secrets", "webhooks", "matchConditions", "variables",
  ].map((list): [string, string[]] => [list, ["name"]]),
  ["ports", ["containerPort", "port", "protocol"]], ["volumeMounts", ["mountPath"]], ["volumeDevices", ["devicePath"]],
  ["hostAliases", ["ip"]], ["topologySpreadConstraints", ["topologyKey"]], ["ownerReferences", ["uid"]], ["finalizers", []],
]);

type Items = Map<string, Json>;

/** Three versions of a list with their items by identity; undefined if it is one value, or if an identity repeats. */
function itemsOf(name: string, ...lists: [Value, Value, Value]): [Items, Items, Items] | undefined {
  const keys = mergeKeys.get(name), [base = [], mine, theirs] = lists;
  if (!keys || !Array.isArray(mine) || !Array.isArray(theirs)) return undefined;
  const identity = (item: Json) =>
    (isFields(item)
      ? keys.map((key) => item[key] ?? "").filter((v) => v !== "" && v !== "TCP")
      : [item]).map(toJson).join("/");
  const all = [Array.isArray(base) ? base : [], mine, theirs];
  const maps = all.map((list) => new Map(list.map((item) => [identity(item), item])));
  return maps.every((map, i) => map.size === all[i]?.length) ? (maps as [Items, Items, Items]) : undefined;
}

/** The identities of `first` in their order, with those that only `second` has where they were. */
function ordered(first: Items, second: Items): string[] {
  const order = [...first.keys()], others = [...second.keys()];
  others.forEach((id, i) => {
    if (first.has(id)) return;
    const next = order.findIndex((other) => others.indexOf(other) > i);
    order.splice(next < 0 ? order.length : next, 0, id);
  });
  return order;
}

const present = (values: Value[]) => values.filter((value) => value !== undefined);

const fieldsBy = (keys: string[], value: (key: string) => Value): Fields =>
  Object.fromEntries(keys.map((key): [string, Value] => [key, value(key)]).filter(([, v]) => v !== undefined));

/**
 * What `kubectl apply` makes of a live object: the manifest's fields are set, those that only the `last` manifest had
 * and those that are null are removed, and all others stay.
 */
export function applied(last: Value, manifest: Fields, live: Fields): Fields {
  const byItem = strategic(manifest);
  function merge(name: string, base: Value, mine: Value, theirs: Value): Value {
    if (mine === undefined) return base === undefined ? theirs : undefined;
    if (mine === null) return undefined;
    if (isFields(mine)) {
      // One choice among several, such as a volume's source: the fields of the earlier choice go (`retainKeys`).
      const choice = byItem && ["volumes", "strategy", "resourceClaims"].includes(name) && keysOf(mine).length > 0;
      return fieldsBy(choice ? keysOf(mine) : keysOf(mine, theirs), (key) =>
        merge(key, at(base, key), at(mine, key), at(theirs, key)));
    }
    const items = byItem && itemsOf(name, base, mine, theirs);
    if (!items) return mine;
    return present(ordered(items[1], items[2])
      .map((id) => merge(name, items[0].get(id), items[1].get(id), items[2].get(id))));
  }
  return merge("", last, manifest, live) as Fields;
}

/** The part of a value that a set in `managedFields` names. */
export function owned(value: Value, set: Value): Value {
  const names = keysOf(set).filter((name) => name !== ".");
  if (names.length === 0 || typeof value !== "object") return value;
  if (!Array.isArray(value)) {
    return fieldsBy(names.map((name) => name.slice(2)), (key) => owned(at(value, key), at(set, `f:${key}`)));
  }
  return present(names.map((name) => {
    const id = JSON.parse(name.slice(2)) as Json;
    const item = value.find((one) =>
      (isFields(id) ? keysOf(id).every((key) => same(at(one, key), id[key])) : same(one, id)));
    return owned(item, at(set, name));
  }));
}

/** Maps whose absence means that they are empty. */
const collections = ["labels", "annotations", "data", "binaryData"];

/**
 * Makes the edit from `base` to `edited` in the live object. `conflicts` are the paths that both sides have changed,
 * and differently; there the result has the edit's value.
 */
export function rebased(base: Fields, edited: Fields, live: Fields): { object: Fields; conflicts: string[] } {
  const byItem = strategic(live), conflicts: string[] = [];
  function merge(path: string, name: string, was: Value, mine: Value, theirs: Value): Value {
    if (same(was, mine)) return theirs;
    if (same(was, theirs) || same(mine, theirs)) return mine;
    if ([mine, theirs].every((v) => isFields(v) || (v === undefined && collections.includes(name)))) {
      return fieldsBy(keysOf(mine, theirs), (key) =>
        merge(path ? `${path}.${key}` : key, key, at(was, key), at(mine, key), at(theirs, key)));
    }
    const items = byItem && itemsOf(name, was, mine ?? [], theirs ?? []);
    if (!items) {
      conflicts.push(path);
      return mine;
    }
    const [old, my, their] = items;
    const moved = !same([...old.keys()].filter((id) => my.has(id)), [...my.keys()].filter((id) => old.has(id)));
    return present((moved ? ordered(my, their) : ordered(their, my))
      .map((id) => merge(`${path}[${id.replaceAll('"', "")}]`, name, old.get(id), my.get(id), their.get(id))));
  }
  return { object: merge("", "", base, edited, live) as Fields, conflicts };
}
