import { expect, test } from "@playwright/test";
import { autoscaling, changeDeletes } from "./loss";

test("a change deletes claims if pods go under the policy Delete", () => {
  const set = (replicas: number, whenScaled = "Delete", start = 0) => ({
    kind: "StatefulSet",
    spec: { replicas, ordinals: { start }, volumeClaimTemplates: [{}], persistentVolumeClaimRetentionPolicy: { whenScaled } },
  });
  const afters = [set(1), set(2, "Delete", 1), set(2), set(3), set(1, "Retain")];
  expect(afters.map((after) => changeDeletes(set(2, "Retain"), after))).toEqual([true, true, false, false, false]);
  expect(changeDeletes(null, set(1))).toBe(false);
});

test("an autoscaler that is new or allows fewer pods may scale down", () => {
  const range = (minReplicas: number, maxReplicas: number, name = "db", kind = "StatefulSet") =>
    ({ kind: "HorizontalPodAutoscaler", spec: { minReplicas, maxReplicas, scaleTargetRef: { kind, name } } });
  const afters = [range(1, 4), range(2, 3), range(2, 4, "other"), range(2, 4), range(3, 5), range(1, 1, "db", "Deployment"), {}];
  expect(afters.map((after) => autoscaling(range(2, 4), after)?.fewest)).toEqual([1, 2, 2, undefined, undefined, undefined, undefined]);
  expect(autoscaling(null, range(2, 4))).toMatchObject({ name: "db", fewest: 2 });
});
