import { expect, test } from "@playwright/test";
import { readFileSync } from "node:fs";
import { parse } from "yaml";
import type { Job, Pod } from "../api/kinds";
import { verdictOn } from "./applications";
import { podState } from "./pods";

test("the state of a pod agrees with the peers' verdict", () => {
  const file = `${test.info().project.testDir}/../../../api/health/testdata/pods.yaml`;
  const cases = parse(readFileSync(file, "utf8")) as Record<string, { status: Pod["status"]; healthy?: boolean; reason?: string }>;
  for (const [name, { status, healthy = false, reason }] of Object.entries(cases)) {
    const { tone, obstacle } = podState({ metadata: {}, spec: { containers: [{ name: "c" }] }, status } as Pod);
    expect.soft([tone === "good" || tone === "idle", obstacle], name).toEqual([healthy, reason]);
  }
});

test("the state of a workload agrees with the peers' verdict", () => {
  const file = `${test.info().project.testDir}/../../../api/health/testdata/workloads.yaml`;
  const cases = parse(readFileSync(file, "utf8")) as Record<string, { object: Partial<Job>; refused?: string; failure?: string }>;
  for (const [name, { object, ...want }] of Object.entries(cases)) {
    expect.soft(verdictOn({ metadata: {}, ...object } as Job), name).toEqual(want);
  }
});
