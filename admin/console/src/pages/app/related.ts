// Follows the objects around an application.

import { useMemo } from "preact/hooks";
import * as kinds from "../../api/kinds";
import type { Live } from "../../api/live";
import { usePoll } from "../../api/poll";
import { useRights } from "../../api/rights";
import { useList } from "../../api/watch";
import type { Application } from "../../model/applications";
import { byText } from "../../model/format";
import { linkTo } from "../../model/links";
import { backendsOf, concerns } from "./family";
import { entryOf, hasVersions, versionsOf, type Checkpoint, type ControllerRevision, type Version } from "./history";

const revisions = kinds.kind<ControllerRevision>("apps/v1", "ControllerRevision", "controllerrevisions");
export const checkpoints = kinds.kind<Checkpoint>("rookery.io/v1", "Checkpoint", "checkpoints");

export const kindOf = ({ kind }: Application): kinds.Kind => kinds.workloads[kind];

export const linkOf = ({ kind = "", metadata }: kinds.Stored) => linkTo({ ...metadata, kind });

export const pathTo = (app: Application, subresource = "") =>
  kinds.pathOf(kindOf(app), app.namespace, app.name, subresource);

/** Whether the user may do something with the workload itself. */
export function useMay(app: Application): (verb: string, subresource?: string) => boolean {
  const { may } = useRights(app.namespace);
  return (verb, subresource) => may(verb, kindOf(app), { name: app.name, subresource });
}

/** A list that is only asked for if the user may have it. Else it is empty. */
export function useAllowed<T extends kinds.Stored>(kind: kinds.Kind<T>, namespace: string, wanted = true): Live<T[]> {
  const { may, known } = useRights(namespace);
  const asked = wanted && may("list", kind);
  const live = useList(kind, asked ? namespace : null);
  return known && !asked ? none : live;
}

const none = { value: [] };

export function useVersions(app: Application): Live<Version[]> {
  const { value, failure } = useList(revisions, hasVersions(app) && app.kind !== "Deployment" ? app.namespace : null);
  return useMemo(() => {
    if (app.kind === "Deployment") return { value: versionsOf(app, []) };
    return hasVersions(app) ? { value: value && versionsOf(app, value), failure } : none;
  }, [app, value, failure]);
}

/** Those of its updates, the newest first. */
export function useCheckpoints(app: Application): Checkpoint[] {
  const all = useAllowed(checkpoints, app.namespace, hasVersions(app)).value ?? [];
  return all.filter((checkpoint) => entryOf(checkpoint, app))
    .sort((a, b) => byText(b.metadata.creationTimestamp, a.metadata.creationTimestamp));
}

export function useAutoscaler(app: Application): kinds.Autoscaler | undefined {
  return useAllowed(kinds.autoscalers, app.namespace, scales(app)).value
    ?.find(({ spec }) => spec?.scaleTargetRef.kind === app.kind && spec.scaleTargetRef.name === app.name);
}

export const scales = ({ kind }: Application) => ["Deployment", "StatefulSet", "ReplicaSet"].includes(kind);

/** The Ingresses and HTTPRoutes that lead to it. */
export function useWays(app: Application): (kinds.Ingress | kinds.HTTPRoute)[] {
  const ingresses = useList(kinds.ingresses, app.namespace).value ?? [];
  const routes = useList(kinds.httpRoutes, app.namespace).value ?? [];
  return [...ingresses, ...routes].filter((way) => app.services.some((s) => backendsOf(way).includes(s.metadata.name)));
}

/** Returns whether an event or a problem of an object concerns the application. */
export function useConcern(app: Application): (object: { kind?: string; name?: string }) => boolean {
  const around = (useWays(app) as kinds.Stored[]).concat(useAutoscaler(app) ?? []);
  return (object) => concerns(app, around, object);
}

const accept = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

/** The names of the ConfigMaps or Secrets of a namespace, without their data; undefined if they are not known. */
export function useNames(kind: kinds.Kind, namespace: string, wanted = true): string[] | undefined {
  const asked = useRights(namespace).may("list", kind) && wanted;
  const { value } = usePoll<{ items: kinds.Stored[] | null }>(asked ? kinds.pathOf(kind, namespace) : null, 15, { accept });
  return value && (value.items ?? []).map(({ metadata }) => metadata.name);
}
