import { expect, test } from "@playwright/test";
import { readFileSync } from "node:fs";
import { textOf } from "./file";
import { fromJson, toJson } from "./json";
import { readManifest } from "./manifest";
import { toYaml } from "./yaml";

const map = (name: string) => `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ${name}}\n`;
const json = (name: string) =>
  JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data: { a: '"}{' } }, null, "\t");

function field(yaml: string) {
  const { objects, errors } = readManifest(`${map("a")}${yaml}`);
  expect(errors).toEqual([]);
  return objects[0]?.x;
}

const two = `${map("a")}---\n${map("b")}`;
for (const [name, text] of Object.entries({
  "two documents": two,
  "a comment after the separator": `--- # first\n${map("a")}--- # second\n${map("b")}`,
  "empty documents": `---\n# nothing\n---\n${two}...\n---\n`,
  "CRLF": two.replaceAll("\n", "\r\n"),
  "CR": two.replaceAll("\n", "\r"),
  "a byte order mark": `\ufeff${two}`,
  "joined files with marks": `\ufeff${map("a")}---\n\ufeff${map("b")}`,
  "a separator within a value": `${map("a")}data:\n  x: |\n    ---\n    kind: Pod\n---\n${map("b")}`,
  "a List": `{"apiVersion": "v1", "kind": "List", "items": [${json("a")}, ${json("b")}]}`,
  "a list of one kind": "apiVersion: v1\nkind: ConfigMapList\nitems: [{metadata: {name: a}}, {metadata: {name: b}}]",
  "JSON objects in a row": `${json("a")}\n${json("b")}`,
  "JSON objects as documents": `${json("a")}\n---\n${json("b")}`,
})) {
  test(`reads ${name}`, () => {
    const { objects, errors } = readManifest(text);
    expect(errors).toEqual([]);
    expect(objects.map((o) =>
      `${o.apiVersion} ${o.kind} ${o.metadata.name}`)).toEqual(["v1 ConfigMap a", "v1 ConfigMap b"]);
  });
}

test("reads the sample", () => {
  const { objects } = readManifest(readFileSync(new URL("../../../../configs/samples/hello.yaml", import.meta.url), "utf8"));
  expect(objects.map((o) => o.kind)).toEqual(["Namespace", "ConfigMap", "Secret", "Deployment", "Service"]);
});

// The expected values are what `kubectl create --dry-run=client -o json` prints.
test("scalars, anchors and merge keys mean what they mean to kubectl", () => {
  expect(field("x: [0644, 08, 0o17, 1_000, 1e3, 0x1F, 1.0, .5, +1, 0b11, 9007199254740993]"))
    .toEqual([420, 8, 15, 1000, 1000, 31, 1, 0.5, 1, 3, 9007199254740993n]);
  expect(field("x: [12:30, 2024-01-02, 1.2.3, =, !!str 1, !!binary aGk=, 'yes', y, Off, ~]"))
    .toEqual(["12:30", "2024-01-02", "1.2.3", "=", "1", "hi", "yes", true, false, null]);
  expect(field("x: {on: 1, empty: }")).toEqual({ true: 1, empty: null });
  expect(field("a: &a {k: 1, l: 1}\nb: &b {k: 2, m: 2}\nx: [{<<: [*a, *b], l: 3}, {k: 2, <<: *a}]"))
    .toEqual([{ k: 1, l: 3, m: 2 }, { k: 1, l: 1 }]);
});

const aliases = Array.from({ length: 9 }, (_, i) => `a${i + 1}: &a${i + 1} [${`*a${i},`.repeat(9)}]`).join("\n");
for (const [text, line, message] of [
  [`${map("b")}data:\n\tx: 1`, 9, /Tabs/],
  [`${map("b")}kind: Secret`, 8, /twice/],
  [`${map("b")}x: *nothing`, 8, /no anchor &nothing/],
  [`${map("b")}x: &x [*x]`, 8, /contains itself/],
  [`${map("b")}x: .inf`, 8, /no number/],
  [`${map("b")}x: {{ .Values.x }}`, 8, /Helm chart/],
  [`${map("b")}x: {[a]: b}`, 8, /key must be text/],
  ["apiVersion: v1\nkind: Pod\nmetadata:\n\u00a0 name: b", 8, /no-break spaces/],
  ["resources: [a.yaml]", 5, /kustomization/],
  [`${map("b")}a0: &a0 x\n${aliases}`, expect.any(Number), /too many values/],
  [map("2024"), 5, /metadata.name must be text/],
  [map(".."), 5, /may not be/],
  ["kind: Pod\nmetadata: {name: b}", 5, /apiVersion is missing/],
  ["services: {web: {image: nginx}}", 5, /Compose file/],
  ["- 1", 5, /not an object/],
] as const) {
  test(`says where: ${message.source}`, () => {
    expect(readManifest(`${map("a")}---\n${text}`).errors).toEqual([
      { document: 2, line, message: expect.stringMatching(message) },
    ]);
  });
}

test("what is written is read back the same", () => {
  const texts = [
    "yes", "n", "0644", "08", "1_0", "1e3", "0o7", "~", "", " ", "\n", "<<", "a: b", "a\r\nb\r\n", " a\n b", "a \n\n",
    "\ta\n", "\u0085", "---",
  ];
  const x = {
    texts, keys: Object.fromEntries([...texts, "__proto__"].map((text) => [text, 1])),
    numbers: [2n ** 63n - 1n, 0.5, -3],
  };
  expect(toJson(field(toYaml({ x })))).toBe(toJson(x));
});

test("JSON keeps large integers, and is written as Go writes it", () => {
  const text =
    '{"a":9223372036854775807,"b":"\\u003c 9223372036854775807 \\"","c":[0.12345678901234568,-9007199254740993]}';
  expect(toJson(fromJson(text))).toBe(text);
});

test("files are UTF-8 or UTF-16", async () => {
  const little = (text: string) => Buffer.from(text, "utf16le");
  for (const bytes of [Buffer.from("\ufeffa: é"), little("\ufeffa: é"), little("\ufeffa: é").swap16(), little("a: é")]) {
    expect(await textOf(new Blob([new Uint8Array(bytes)]))).toBe("a: é");
  }
  await expect(textOf(new Blob([new Uint8Array([0x61, 0xe9])]))).rejects.toThrow("is not text");
});
