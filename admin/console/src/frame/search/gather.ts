// Reads what the search looks through: once each time that it is opened, and only what the user may list.

import { failureOf, post, read, url, type Options } from "../../api/client";
import * as kinds from "../../api/kinds";
import { projectNames, recordName } from "../../api/projects";
import { allows } from "../../api/rights";
import type { User } from "../../api/session";
import { applications, type Workload } from "../../model/applications";
import { ofApplications, ofHosts, ofObject, ofService } from "./items";
import type { Item } from "./rank";

/** Has the API answer with names and labels only, so that the values of Secrets stay there. */
const metadataOnly = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

const snapshots = kinds.kind("snapshot.storage.k8s.io/v1", "VolumeSnapshot", "volumesnapshots");

type List = <T extends kinds.Stored>(kind: kinds.Kind<T>, accept?: string, query?: string) => Promise<T[]>;

/** Each part is shown as soon as it has come, and fails by itself. */
export function gather(user: User, signal: AbortSignal): Record<string, Promise<Item[]>> {
  const scopesOf = scopes(user);
  const list: List = async (kind, accept, query = "") => {
    const lists = await Promise.all((await scopesOf(kind)).map((namespace) => listIn(kind, namespace, query, { accept, signal })));
    return lists.flat();
  };
  const named = async (group: Item["group"], kind: kinds.Kind, words?: string) =>
    (await list(kind, metadataOnly)).map((object) => ofObject(group, object, words));
  return {
    applications: running(list),
    machines: list(kinds.nodes).then((nodes) => nodes.map((node) => ({
      ...ofObject("Machines", node, "peers"), detail: node.status?.addresses?.[0]?.address,
    }))),
    volumes: named("Volumes", kinds.claims, "claims pvc")
      .then((all) => all.map((item) => ({ ...item, detail: undefined }))),
    snapshots: named("Volumes", snapshots).then((all) => all.map((item) => ({ ...item, href: "#/volumes/snapshots", listed: true }))),
    ConfigMaps: named("Configuration", kinds.configMaps),
    Secrets: named("Configuration", kinds.secrets),
    Sources: named("Sources", kinds.sources),
    kinds: served(scopesOf, signal),
  };
}

async function running(list: List): Promise<Item[]> {
  const [workloads, services, ingresses, routes, records] = await Promise.all([
    Promise.all(Object.values<kinds.Kind<Workload>>(kinds.workloads).map((kind) => list(kind))),
    list(kinds.services), list(kinds.ingresses), list(kinds.httpRoutes),
    list(kinds.configMaps, undefined, `?fieldSelector=metadata.name=${recordName}`),
  ]);
  const all = applications({ workloads: workloads.flat(), services, ingresses, routes, host: location.hostname });
  return [
    ...ofApplications(all, projectNames(records)), ...services.map(ofService),
    ...ingresses.flatMap((ingress) => ofHosts(ingress, ingress.spec?.rules?.map((rule) => rule.host) ?? [], all)),
    ...routes.flatMap((route) => ofHosts(route, route.spec.hostnames ?? [], all)),
  ];
}

/** A kind that this cluster does not serve has no objects. */
async function listIn<T extends kinds.Stored>(kind: kinds.Kind<T>, namespace: string, query: string, options: Options): Promise<T[]> {
  try {
    const { items } = await read<{ items: T[] | null }>(kinds.pathOf(kind, namespace) + query, options);
    return (items ?? []).map((object) => Object.assign(object, { kind: kind.kind }));
  } catch (thrown) {
    if (failureOf(thrown).code === 404) return [];
    throw thrown;
  }
}

/** The kinds that the user may list somewhere. */
async function served(scopesOf: Scopes, signal: AbortSignal): Promise<Item[]> {
  const { discover, idOf } = await import("../../editor/discovery");
  const items = new Map<string, Item>(); // a kind is there once for each of its versions
  for (const kind of await discover(signal)) {
    if (!kind.verbs.includes("list") || (await scopesOf(kind)).length === 0) continue;
    const href = url`#/objects/${idOf(kind)}`, words = [kind.resource, ...kind.shortNames].join(" ");
    items.set(href, { group: "Kinds", name: kind.kind, detail: kind.group, words, href });
  }
  return [...items.values()];
}

/** Where the user may list a kind: in the whole cluster, which is "", or in some namespaces. */
type Scopes = (kind: kinds.Kind) => Promise<string[]>;

type Rule = Parameters<typeof allows>[0];

function scopes(user: User): Scopes {
  const reviews = new Map<string, Promise<Rule[]>>();
  const may = async (kind: kinds.Kind, namespace: string) => {
    const rules = reviews.get(namespace) ?? rulesIn(namespace);
    reviews.set(namespace, rules);
    return (await rules).some((rule) => allows(rule, "list", kind));
  };
  return async (kind) => {
    if (user.admin || (await may(kind, ""))) return [""];
    const allowed = kind.namespaced ? await Promise.all(user.namespaces.map((namespace) => may(kind, namespace))) : [];
    return user.namespaces.filter((_, i) => allowed[i]);
  };
}

/** The rules for "*", which no namespace is called, are those that hold in the whole cluster. */
async function rulesIn(namespace: string): Promise<Rule[]> {
  const path = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews";
  const review = await post<{ status?: { resourceRules: Rule[] | null } }>(path, {
    apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectRulesReview", spec: { namespace: namespace || "*" },
  });
  return review.status?.resourceRules ?? [];
}
