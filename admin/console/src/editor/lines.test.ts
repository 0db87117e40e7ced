import { expect, test } from "@playwright/test";
import { compare, fold } from "./lines";
import { managerOf } from "./manager";
import { warningsIn } from "./requests";
import { comparable, lastApplied } from "./shown";

test("lines have their numbers, and changed words are marked", () => {
  const lines = compare("a\nimage: web:1\n", "new\na\nimage: web:2\n");
  expect(lines.map(({ sign, before = "", after = "", pieces }) =>
    `${before},${after}${sign}${pieces.map((p, i) => (i % 2 && p ? `[${p}]` : p)).join("")}`))
    .toEqual([",1+new", "1,2 a", "2,-image: web:[1]", ",3+image: web:[2]"]);
});

test("unchanged runs are folded", () => {
  const text = Array.from({ length: 30 }, (_, i) => `${i}\n`).join("");
  expect(fold(compare(text, text.replace("10\n", "x\n")))
    .map((run) => [run.folded, run.lines.length])).toEqual([[true, 7], [false, 8], [true, 16]]);
});

test("a difference says which values of a Secret change, and shows none", () => {
  const secret = (value: string) => {
    const copy = JSON.stringify({ stringData: { a: value } });
    return {
      apiVersion: "v1", kind: "Secret", metadata: { annotations: { [lastApplied]: copy, other: copy } },
      data: { a: value, b: "hunter0" }, stringData: value,
    };
  };
  const { before, after } = comparable(secret("hunter1"), secret("hunter2"));
  expect(before + after).not.toContain("hunter");
  expect(after).toContain("a: (hidden, new value)\n  b: (hidden)\n");
});

test("warnings are read from joined headers", () => {
  expect(warningsIn('299 - "did you mean \\"a, b\\"?", 299 - "caf\xc3\xa9"')).toEqual(['did you mean "a, b"?', "café"]);
});

test("the manager is the one with the last word", () => {
  const labels = { "compose.rookery.io/project": "shop" }, annotations = { "meta.helm.sh/release-name": "web" };
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "ReplicaSet", name: "web-1", uid: "1", controller: true }];
  expect([
    {}, { labels }, { annotations }, { annotations, labels: { ...labels, "delivery.rookery.io/source": "ops.site.a" } },
    { labels: { "delivery.rookery.io/source": "ops.long_0123" } }, { labels, ownerReferences, namespace: "shop" },
  ].map((metadata) => managerOf(metadata)?.href)).toEqual([
    undefined, "#/project/shop/shop", "#/objects/secrets?filter=sh.helm.release.v1.web.",
    "#/source/ops/site.a", "#/sources", "#/app/shop/ReplicaSet/web-1",
  ]);
});
