import type { Workload } from "../../model/applications";

/** What a change of the pod template does to the pods, in a sentence. */
export function effectOf(object: Workload): string {
  switch (object.kind) {
    case "Deployment": {
      const way = object.metadata.annotations?.["rookery.io/update"]?.trim() ?? "";
      if (object.spec?.paused) return "Its updates are paused: the pods are replaced when it is resumed.";
      if (object.spec?.strategy?.type === "Recreate") return "The old pods stop first, so it is down for a moment.";
      if (way.startsWith("canary")) return `The pods are replaced in the steps of its strategy, ${way}.`;
      if (way.startsWith("blue-green")) return "New pods start, and get all connections once they are ready.";
      return "The pods are replaced by a rolling update.";
    }
    case "StatefulSet": case "DaemonSet":
      return object.spec?.updateStrategy?.type === "OnDelete"
        ? "Its strategy is OnDelete: a pod is replaced only when you delete it."
        : "The pods are replaced in turn, and each is down for a moment.";
    case "CronJob": return "The next run gets the change.";
    default: return "Only pods that start later get the change.";
  }
}
