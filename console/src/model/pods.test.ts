import { expect, test } from "@playwright/test";
import { readFileSync } from "node:fs";
import { parse } from "yaml";
import type { Pod } from "../api/kinds";
import { podState } from "./pods";

test("the state of a pod agrees with the peers' verdict", () => {
  const file = `${test.info().project.testDir}/../../internal/objects/health/testdata/pods.yaml`;
  const cases = parse(readFileSync(file, "utf8")) as Record<string, { status: Pod["status"]; healthy?: boolean; reason?: string }>;
  for (const [name, { status, healthy = false, reason }] of Object.entries(cases)) {
    const { tone, obstacle } = podState({ metadata: {}, spec: { containers: [{ name: "c" }] }, status } as Pod);
    expect.soft([tone === "good" || tone === "idle", obstacle], name).toEqual([healthy, reason]);
  }
});
