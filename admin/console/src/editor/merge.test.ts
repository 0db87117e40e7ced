import { expect, test } from "@playwright/test";
import { at, type Fields } from "./json";
import { readManifest, type Manifest } from "./manifest";
import { applied, rebased } from "./merge";
import { lastApplied } from "./shown";
import { bodyOf, needs, stepsOf } from "./steps";

function object(rest: string, apiVersion = "apps/v1", kind = "Deployment", metadata = "{name: a}"): Manifest {
  const { objects: [one], errors } = readManifest(
    `apiVersion: ${apiVersion}\nkind: ${kind}\nmetadata: ${metadata}\n${rest}`,
  );
  if (!one) throw new Error(JSON.stringify(errors));
  return one;
}

const spec = (fields: string, apiVersion?: string) => object(`spec: {${fields}}`, apiVersion);

for (const [name, last, manifest, live, want, apiVersion] of [
  ["a field that left the manifest goes, and others' stay", "a: 1, b: 1", "a: 2", "a: 1, b: 1, c: 1", "a: 2, c: 1"],
  ["a field that was edited is set back", "a: 1", "a: 1", "a: 5", "a: 1"],
  ["null removes", "", "a: null", "a: 1", ""],
  ["items merge by name", "env: [{name: a}, {name: b}]", "env: [{name: a, value: x}, {name: d}]",
    "env: [{name: c}, {name: a, more: 1}, {name: b}]", "env: [{name: c}, {name: a, value: x, more: 1}, {name: d}]"],
  ["ports keep what the server gave them", "", "ports: [{port: 53}, {port: 53, protocol: UDP}]",
    "ports: [{port: 53, protocol: TCP, nodePort: 1}, {port: 53, protocol: UDP, nodePort: 2}]",
    "ports: [{port: 53, protocol: TCP, nodePort: 1}, {port: 53, protocol: UDP, nodePort: 2}]"],
  ["other lists are replaced", "args: [a]", "args: [b]", "args: [a, c]", "args: [b]"],
  ["a strategy drops the defaults of the old one", "", "strategy: {type: Recreate}",
    "strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1}}", "strategy: {type: Recreate}"],
  [
    "a volume drops its old source", "", "volumes: [{name: a, secret: {}}]", "volumes: [{name: a, emptyDir: {}}]",
    "volumes: [{name: a, secret: {}}]",
  ],
  [
    "lists of custom resources are replaced", "", "env: [{name: a}]", "env: [{name: b}]", "env: [{name: a}]",
    "example.com/v1",
  ],
] as const) {
  test(`apply: ${name}`, () => {
    expect(
      applied(spec(last, apiVersion), spec(manifest, apiVersion), spec(live, apiVersion)),
    ).toEqual(spec(want, apiVersion));
  });
}

for (const [name, base, edited, live, want, conflicts] of [
  ["other fields are kept", "a: 1, b: 1, c: 1", "a: 2, b: 1, c: 1", "a: 1, b: 2", "a: 2, b: 2", []],
  ["the same change is no conflict", "a: 1", "a: 2", "a: 2", "a: 2", []],
  ["the same field is one", "a: 1", "a: 2", "a: 3", "a: 2", ["spec.a"]],
  [
    "both add items", "env: [{name: a}]", "env: [{name: a}, {name: b}]", "env: [{name: c}, {name: a}]",
    "env: [{name: c}, {name: a}, {name: b}]", [],
  ],
  ["removing what another has changed", "env: [{name: a}]", "", "env: [{name: a, value: x}]", "env: []", ["spec.env[a]"]],
  ["changing what another has removed", "probe: {a: 1}", "probe: {a: 2}", "", "probe: {a: 2}", ["spec.probe"]],
  ["removing the last key keeps another's new one", "data: {a: 1}", "", "data: {a: 1, b: 1}", "data: {b: 1}", []],
] as const) {
  test(`edit: ${name}`, () => {
    expect(rebased(spec(base), spec(edited), spec(live))).toEqual({ object: spec(want), conflicts });
  });
}

test("the record of a manifest is kubectl's", () => {
  const body = bodyOf(object("data: {b: <, a: x}", "v1", "ConfigMap", "{name: a, namespace: b}"), null);
  expect(at(body, "metadata", "annotations", lastApplied)).toBe(
    '{"apiVersion":"v1","data":{"a":"x","b":"\\u003c"},"kind":"ConfigMap","metadata":{"annotations":{},"name":"a","namespace":"b"}}\n');
});

test("a field that the earlier console applied goes when it leaves the manifest", () => {
  const fieldsV1 = { "f:spec": { "f:b": {}, "f:env": { 'k:{"name":"x"}': { ".": {}, "f:name": {} } } } };
  const live: Fields = {
    ...spec("b: 1, c: 1, env: [{name: x}, {name: z}]"),
    metadata: { name: "a", managedFields: [{ manager: "console", operation: "Apply", fieldsV1 }] },
  };
  expect(bodyOf(spec("env: [{name: w}]"), live).spec).toEqual(spec("c: 1, env: [{name: w}, {name: z}]").spec);
});

test("steps have their namespace, and refuse unknown kinds and repeats", () => {
  const kinds = [{ group: "apps", version: "v1", kind: "Deployment", resource: "deployments", namespaced: true }];
  const definition = object(
    "spec: {group: example.com, scope: Cluster, names: {kind: Bird}}", "apiextensions.k8s.io/v1",
    "CustomResourceDefinition",
  );
  const bird = object("", "example.com/v1", "Bird");
  const steps = stepsOf([spec(""), spec(""), spec("", "extensions/v1beta1"), bird, definition], "shop", kinds);
  expect(steps.slice(0, 4).map(({ ref, failure }) => [ref.namespace, failure])).toEqual([
    ["shop", undefined], ["shop", expect.stringContaining("twice")], [
      "shop", expect.stringContaining("Use Deployment in apps/v1"),
    ], [undefined, undefined],
  ]);
  expect([needs(bird, definition), needs(spec(""), definition)]).toEqual([true, false]);
});
