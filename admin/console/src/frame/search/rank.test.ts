import { expect, test } from "@playwright/test";
import { marked, rank, type Item } from "./rank";

const item = (group: Item["group"], path: string, more: Partial<Item> = {}): Item => {
  const [name = "", namespace] = path.split("/").reverse();
  return { group, name, namespace, href: `${group}:${path}`, ...more };
};

const site = [
  item("Pods", "shop/web-5d9-x2", { detail: "Pod" }),
  item("Services", "shop/web", { detail: "Service" }),
  item("Applications", "shop/web", { detail: "Deployment", words: "docker.io/library/nginx:1" }),
  item("Applications", "office/web", { detail: "Deployment" }),
  item("Applications", "office/cobweb", { detail: "StatefulSet" }),
  item("Configuration", "shop/old-web", { detail: "Secret" }),
  item("Addresses", "shop/shop.example"),
  item("Pages", "Machines", { words: "nodes peers" }),
];

const cases: [query: string, near: string, found: string][] = [
  ["web", "", "Applications:office/web Applications:shop/web Applications:office/cobweb "
    + "Services:shop/web Pods:shop/web-5d9-x2 Configuration:shop/old-web"],
  ["deploy web", "shop", "Applications:shop/web Applications:office/web"],
  ["office/WEB", "", "Applications:office/web Applications:office/cobweb"],
  ["secret web", "", "Configuration:shop/old-web"],
  ["nginx", "", "Applications:shop/web"],
  ["ginx", "", ""],
  ["nodes", "", "Pages:Machines"],
  ["https://shop.example/", "", "Addresses:shop/shop.example"],
  [".* (", "", ""],
  [" / ", "", ""],
];

test("ranks by the name, then by the group, then by the namespace", () => {
  for (const [query, near, found] of cases) {
    expect(rank(site, query, near).flatMap((f) => f.items.map((i) => i.href)).join(" "), query).toBe(found);
  }
});

test("shows few of each group, and more of the only one", () => {
  const pods = Array.from({ length: 1000 }, (_, i) => item("Pods", `shop/web-${String(i)}`));
  const counts = (query: string) =>
    rank([...site, ...pods], query).filter((f) => f.group === "Pods").map((f) => [f.items.length, f.total]);
  expect(counts("web")).toEqual([[5, 1001]]);
  expect(counts("pods web")).toEqual([[50, 1001]]);
});

test("marks the terms as text", () => {
  expect(marked("Web.a-web", ["web", "."])).toEqual(["", "Web", "", ".", "a-", "web", ""]);
  expect(marked("web", ["(", "[a-z]"])).toEqual(["web"]);
});
