// Reads what the search looks through: once each time that it is opened, and only what the user may list.

import { failureOf, post, read } from "../../api/client";
import * as kinds from "../../api/kinds";
import { allows } from "../../api/rights";
import type { User } from "../../api/session";
import { applications, type Workload } from "../../model/applications";
import { ofApplications, ofHosts, ofObject, ofService } from "./items";
import type { Item } from "./rank";
import { served } from "./served";

/** Has the API answer with names and labels only, so that the values of Secrets stay there. */
const metadataOnly = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

type List = <T extends kinds.Stored>(kind: kinds.Kind<T>, accept?: string) => Promise<T[]>;

/** Each part is shown as soon as it has come, and fails by itself. */
export function gather(user: User, signal: AbortSignal): Record<string, Promise<Item[]>> {
  const list = lister(user, signal);
  const named = async (group: Item["group"], kind: kinds.Kind, words?: string) =>
    (await list(kind, metadataOnly)).map((object) => ofObject(group, object, words));
  return {
    applications: running(list),
    machines: list(kinds.nodes).then((nodes) => nodes.map((node) => ({
      ...ofObject("Machines", node, "peers"), detail: node.status?.addresses?.[0]?.address,
    }))),
    volumes: named("Volumes", kinds.claims, "claims pvc").then((all) => all.map((item) => ({ ...item, detail: undefined }))),
    ConfigMaps: named("Configuration", kinds.configMaps),
    Secrets: named("Configuration", kinds.secrets),
    Sources: named("Sources", kinds.sources),
    kinds: served(signal),
  };
}

async function running(list: List): Promise<Item[]> {
  const [workloads, services, ingresses, routes] = await Promise.all([
    Promise.all(Object.values<kinds.Kind<Workload>>(kinds.workloads).map((kind) => list(kind))),
    list(kinds.services), list(kinds.ingresses), list(kinds.httpRoutes),
  ]);
  const all = applications({ workloads: workloads.flat(), services, ingresses, routes, host: location.hostname });
  return [
    ...ofApplications(all), ...services.map(ofService),
    ...ingresses.flatMap((ingress) => ofHosts(ingress, ingress.spec?.rules?.map((rule) => rule.host) ?? [], all)),
    ...routes.flatMap((route) => ofHosts(route, route.spec.hostnames ?? [], all)),
  ];
}

type Rule = Parameters<typeof allows>[0];

/** Returns what lists a kind in the whole cluster, or else in each namespace in which the user may. */
function lister(user: User, signal: AbortSignal): List {
  const reviews = new Map<string, Promise<Rule[]>>();
  const may = async (kind: kinds.Kind, namespace: string) => {
    if (user.admin) return true;
    const rules = reviews.get(namespace) ?? rulesIn(namespace);
    reviews.set(namespace, rules);
    return (await rules).some((rule) => allows(rule, "list", kind));
  };
  return async <T extends kinds.Stored>(kind: kinds.Kind<T>, accept?: string) => {
    const scopes = (await may(kind, "")) ? [""] : kind.namespaced ? user.namespaces : [];
    const lists = await Promise.all(scopes.map(async (namespace) => {
      if (!(await may(kind, namespace))) return [];
      return (await read<{ items: T[] | null }>(kinds.pathOf(kind, namespace), { accept, signal }).catch(unlessUnknown))?.items ?? [];
    }));
    return lists.flat().map((object) => Object.assign(object, { kind: kind.kind }));
  };
}

/** A kind that this cluster does not serve has no objects. */
function unlessUnknown(thrown: unknown): undefined {
  const failure = failureOf(thrown);
  if (failure.code !== 404) throw failure;
}

/** The rules for "*", which no namespace is called, are those that hold in the whole cluster. */
async function rulesIn(namespace: string): Promise<Rule[]> {
  const review = await post<{ status?: { resourceRules: Rule[] | null } }>("/apis/authorization.k8s.io/v1/selfsubjectrulesreviews", {
    apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectRulesReview", spec: { namespace: namespace || "*" },
  });
  return review.status?.resourceRules ?? [];
}
