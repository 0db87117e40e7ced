// The console's own addresses.

import { url } from "../api/client";
import * as kinds from "../api/kinds";
import type { Reference } from "../api/site";

/** Kinds that problems are about, and that have no page but that of any object: their RESOURCE.GROUP. */
const others: Record<string, string> = {
  Namespace: "namespaces", Service: "services", PersistentVolume: "persistentvolumes", ServiceAccount: "serviceaccounts",
  Ingress: "ingresses.networking.k8s.io", NetworkPolicy: "networkpolicies.networking.k8s.io",
  Gateway: "gateways.gateway.networking.k8s.io", HTTPRoute: "httproutes.gateway.networking.k8s.io",
  HorizontalPodAutoscaler: "horizontalpodautoscalers.autoscaling", PodDisruptionBudget: "poddisruptionbudgets.policy",
  VolumeSnapshot: "volumesnapshots.snapshot.storage.k8s.io", Checkpoint: "checkpoints.rookery.io",
};

/** The page of an object; undefined if its kind is not known. */
export function linkTo({ kind, namespace = "", name }: Reference): string | undefined {
  if (Object.hasOwn(kinds.workloads, kind)) return url`#/app/${namespace}/${kind}/${name}`;
  switch (kind) {
    case "Peer": case "Node": return url`#/machine/${name}`;
    case "PersistentVolumeClaim": return url`#/volume/${namespace}/${name}`;
    case "ConfigMap": case "Secret": return url`#/config/${namespace}/${kind}/${name}`;
    case "Project": return url`#/project/${namespace}/${name}`;
    case "Source": return url`#/source/${namespace}/${name}`;
  }
  const resource = Object.hasOwn(others, kind) ? others[kind] : undefined;
  return resource && url`#/object/${namespace || "-"}/${resource}/${name}`;
}
