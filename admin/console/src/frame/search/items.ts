// Turns objects into what the search finds.

import { url } from "../../api/client";
import type * as kinds from "../../api/kinds";
import { projectOf, type Application } from "../../model/applications";
import { linkTo } from "../../model/links";
import { podState } from "../../model/pods";
import { aliasOf } from "../../model/volumes";
import type { Item } from "./rank";

/** An object that is found by its name and kind. */
export function ofObject(group: Item["group"], object: kinds.Stored, words = ""): Item {
  const { kind = "", metadata: { name, namespace } } = object;
  const href = linkTo({ kind, namespace, name }) ?? "#/objects";
  const shown = aliasOf(object);
  return { group, name: shown, namespace, href, detail: kind, words: `${kind}s ${words}${shown === name ? "" : ` ${name}`}` };
}

/** Those at which it is reached from outside. */
const portsOf = ({ addresses }: Application) => addresses.flatMap(({ text }) => /:(\d+)\b[^:]*$/.exec(text)?.[1] ?? []);

/** The applications, their pods, and the Compose projects that they belong to. */
export function ofApplications(all: Application[], projectName: (namespace: string) => string): Item[] {
  const projects = new Map<string, Item>();
  for (const { namespace } of all.filter(projectOf)) {
    const name = projectName(namespace);
    projects.set(namespace, { group: "Projects", name, namespace, detail: "Compose", href: url`#/project/${namespace}/${name}` });
  }
  return [...projects.values(), ...all.flatMap((app): Item[] => [
    { ...ofObject("Applications", app.object, [...app.images, ...portsOf(app)].join(" ")), state: app.state },
    ...(app.kind === "Pod" ? [] : app.pods).map((pod) => ({
      ...ofObject("Pods", pod, pod.status?.podIP), detail: pod.spec?.nodeName, state: podState(pod),
    })),
  ])];
}

export function ofService(service: kinds.Service): Item {
  const addresses = [service.spec?.clusterIP, ...service.status?.loadBalancer?.ingress?.map((i) => i.ip) ?? []];
  return { ...ofObject("Services", service, addresses.join(" ")), detail: service.spec?.type };
}

/** The hosts of an Ingress or an HTTPRoute. Each leads to the application that answers there, if there is just one. */
export function ofHosts(object: kinds.Stored, hosts: (string | undefined)[], all: Application[]): Item[] {
  const own = ofObject("Addresses", object, object.metadata.name);
  const neighbours = all.filter((app) => app.namespace === own.namespace);
  return [...new Set(hosts)].filter((host) => host !== undefined).map((name) => {
    const [app, another] = neighbours.filter((a) => a.addresses.some((at) => hostOf(at.text) === name));
    return app && !another
      ? { ...own, name, detail: app.name, href: linkTo(app) ?? own.href }
      : { ...own, name, detail: `${object.kind ?? ""} ${own.name}` };
  });
}

const hostOf = (address: string) => address.replace(/^\w+:\/\//, "").split(/[/:]/)[0];

/** Pages within pages, and other words for those of the navigation. They are offered with the entry that they are under. */
export const pageWords: Record<string, string> = {
  "": "home site dashboard", apps: "workloads deployments containers", volumes: "storage claims pvc",
  sources: "git sync gitops", config: "configmaps secrets new create", objects: "kinds resources yaml",
  machines: "nodes peers drain cordon rebalance add join", alerts: "notifications receivers",
  deploy: "new create add", problems: "status health warnings",
};

export const subpages: [route: string, name: string, words?: string][] = [
  ["deploy/image", "Deploy an image", "container run"],
  ["deploy/compose", "Deploy a Compose file", "docker stack project"],
  ["deploy/manifest", "Deploy a manifest", "apply yaml"],
  ["deploy/git", "Deploy from Git", "source repository"],
  ["volumes/points", "Restore points", "checkpoint undo data"],
  ["volumes/snapshots", "Snapshots", "restore"],
  ["volumes/deleted", "Kept data", "restore deleted volumes"],
  ["volumes/backups", "Backups", "restore"],
];
