import { expect, test } from "@playwright/test";
import { changeDeletes } from "./loss";

test("a change deletes claims if pods go under the policy Delete", () => {
  const set = (replicas: number, whenScaled = "Delete", start = 0) => ({
    kind: "StatefulSet",
    spec: { replicas, ordinals: { start }, volumeClaimTemplates: [{}], persistentVolumeClaimRetentionPolicy: { whenScaled } },
  });
  const afters = [set(1), set(2, "Delete", 1), set(2), set(3), set(1, "Retain")];
  expect(afters.map((after) => changeDeletes(set(2, "Retain"), after))).toEqual([true, true, false, false, false]);
  expect(changeDeletes(null, set(1))).toBe(false);
});
