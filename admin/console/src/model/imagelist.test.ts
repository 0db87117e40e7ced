import { expect, test } from "@playwright/test";
import { described } from "./imagelist";

test("images of one name are told apart", () => {
  const wiki = { workload: "wiki", ref: "app:latest" }, blog = { workload: "blog", ref: "app:latest@sha256:d2" };
  expect(described([
    { id: "sha256:a1", size: 1, created: "2026-01-01", uses: [wiki] },
    { id: "sha256:a2", size: 1, created: "2026-02-01", names: ["app:latest"], uses: [wiki, blog], next: ["wiki"] },
  ])).toMatchObject([{ detail: "ID a1", later: [] }, { detail: "Newest · ID a2 · digest d2", later: ["wiki"] }]);
});
