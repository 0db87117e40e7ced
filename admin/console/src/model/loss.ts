// Changes of a workload that delete data.

import type { Autoscaler } from "../api/kinds";
import type { Workload } from "./applications";

/** Whether scaling to so many pods deletes claims. */
export const scalingDeletes = (object: Workload, replicas: number) =>
  object.kind === "StatefulSet" && !!object.spec?.volumeClaimTemplates?.length &&
  object.spec.persistentVolumeClaimRetentionPolicy?.whenScaled === "Delete" && replicas < (object.spec.replicas ?? 1);

/** Whether a change of any object does. It goes by the new retention policy, and other ordinals take pods away too. */
export function changeDeletes(before: object | null | undefined, after: object | null | undefined): boolean {
  const was = before as Workload | null | undefined, is = after as Workload | null | undefined;
  if (was?.kind !== "StatefulSet" || is?.kind !== "StatefulSet" || !was.spec || !is.spec) return false;
  const { replicas: had = 1, ordinals: { start: from = 0 } = {} } = was.spec, { replicas = 1, ordinals: { start = 0 } = {} } = is.spec;
  const staying = Math.min(from + had, start + replicas) - Math.max(from, start);
  return scalingDeletes({ ...is, spec: { ...is.spec, replicas: had } }, Math.max(0, staying));
}

/** The StatefulSet that a new or changed autoscaler may scale down, and to how many pods; undefined if it is no such change. */
export function autoscaling(before: object | null | undefined, after: object | null | undefined) {
  const range = (object: object | null | undefined) => {
    const { kind, spec } = (object ?? {}) as Partial<Autoscaler>;
    return kind === "HorizontalPodAutoscaler" && spec?.scaleTargetRef.kind === "StatefulSet"
      ? { name: spec.scaleTargetRef.name, fewest: spec.minReplicas ?? 1, most: spec.maxReplicas } : undefined;
  };
  const was = range(before), is = range(after);
  return is && (was?.name !== is.name || is.fewest < was.fewest || is.most < was.most) ? is : undefined;
}
