// Which objects are part of an application.

import type { HTTPRoute, Ingress, Stored } from "../../api/kinds";
import { applications, projectOf, type Application } from "../../model/applications";
import { usesOfPod } from "../../model/uses";

/** What a page is about. `owner` is the application that it is part of, for a pod, a run or a ReplicaSet. */
export interface Subject extends Application {
  owner?: Application;
}

/** Whether it runs services of a Compose project. The pod of a `compose run` does not. */
export const isService = (app: Subject) =>
  projectOf(app) === app.namespace && !app.owner && ["Deployment", "DaemonSet", "Job"].includes(app.kind);

export const ownedBy = (object: Stored, { metadata }: Stored) =>
  object.metadata.ownerReferences?.some(({ uid }) => uid === metadata.uid) ?? false;

/** Finds a workload among the applications of its namespace, or among their parts. */
export function find(all: readonly Application[], kind: string, name: string): Subject | undefined {
  const own = all.find((app) => app.kind === kind && app.name === name);
  if (own) return own;
  for (const owner of all) {
    const object = [...owner.children, ...owner.pods].find((part) => part.kind === kind && part.metadata.name === name);
    if (!object) continue;
    const workloads = [object, ...owner.pods.filter((pod) => ownedBy(pod, object))];
    const [part] = applications({ workloads, services: [], ingresses: [], routes: [], host: "" });
    return part && { ...part, services: owner.services, addresses: owner.addresses, owner };
  }
  return undefined;
}

/** What follows a prefix and a dash in a name; empty if it does not begin so. */
const after = (prefix: string, name: string) => (name.startsWith(`${prefix}-`) ? name.slice(prefix.length + 1) : "");

const random = "[bcdfghjklmnpqrstvwxz24-9]";
const run = `(\\d{8,}|manual-${random}{5})`;

/** How Kubernetes ends the names of a workload's parts, by the kinds of both. */
const endings: Partial<Record<string, string>> = {
  "Deployment ReplicaSet": `${random}{6,10}`, "Deployment Pod": `${random}{6,10}-${random}{5}`,
  "CronJob Job": run, "CronJob Pod": `${run}-(\\d+-)?${random}{5}`, "Job Pod": `(\\d+-)?${random}{5}`,
  "StatefulSet Pod": "\\d+", "DaemonSet Pod": `${random}{5}`, "ReplicaSet Pod": `${random}{5}`,
};

interface Named {
  kind?: string;
  name?: string;
}

/** Whether something is the workload or one of its parts. One that is gone is known by its name. */
export function isPart(app: Application, { kind = "", name = "" }: Named): boolean {
  if ([app.object, ...app.children, ...app.pods].some((o) => o.kind === kind && o.metadata.name === name)) return true;
  const ending = endings[`${app.kind} ${kind}`];
  return ending !== undefined && new RegExp(`^${ending}$`).test(after(app.name, name));
}

/** The number of the pod for which a StatefulSet has made a claim; undefined for any other claim. */
export function ordinalOf({ object, name }: Application, claim: string): number | undefined {
  const templates = object.kind === "StatefulSet" ? object.spec?.volumeClaimTemplates ?? [] : [];
  const ends = templates.map(({ metadata }) => after(`${metadata?.name ?? ""}-${name}`, claim));
  const end = ends.find((text) => /^\d+$/.test(text));
  return end === undefined ? undefined : Number(end);
}

/** Whether an application mounts a claim, or would if it had more pods. */
export const usesClaim = (app: Application, claim: string) =>
  app.claims.includes(claim) || ordinalOf(app, claim) !== undefined;

/** The names of the Services that an Ingress or HTTPRoute leads to; "" for any other backend. */
export function backendsOf(way: Ingress | HTTPRoute): string[] {
  if (way.kind === "HTTPRoute") {
    const own = way.metadata.namespace, refs = way.spec.rules?.flatMap((rule) => rule.backendRefs ?? []);
    return (refs ?? []).map(({ name, namespace = own }) => (namespace === own ? name : ""));
  }
  const { rules = [], defaultBackend } = (way as Ingress).spec ?? {};
  const backends = rules.flatMap(({ http }) => http?.paths ?? []).map(({ backend }) => backend);
  return backends.concat(defaultBackend ?? []).map(({ service }) => service?.name ?? "");
}

/** Whether an event or a problem of an object concerns an application. `around` are its Ingresses and the like. */
export function concerns(app: Application, around: readonly Stored[], object: Named): boolean {
  if (object.kind === "PersistentVolumeClaim") return usesClaim(app, object.name ?? "");
  const is = ({ kind, metadata }: Stored) => kind === object.kind && metadata.name === object.name;
  return isPart(app, object) || app.services.some(is) || around.some(is);
}

/** The ConfigMaps and Secrets that the pods of an application need, each once. */
export function configurationOf({ template }: Pick<Application, "template">) {
  const all = usesOfPod(template.spec);
  return [...new Map(all.map((use) => [`${use.kind}/${use.name}`, use])).values()].map(({ kind, name }) => {
    const own = all.filter((use) => use.kind === kind && use.name === name);
    return { kind, name, as: [...new Set(own.map((use) => use.as))], optional: own.every((use) => use.optional) };
  });
}
