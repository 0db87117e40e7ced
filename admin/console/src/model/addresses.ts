// Where an application answers.

import type { HTTPRoute, Ingress, Service } from "../api/kinds";
import { groupBy } from "./format";

export interface Address {
  text: string;
  /** An http or https URL; absent if a browser cannot open it. */
  link?: string;
  via: "Ingress" | "HTTPRoute" | "LoadBalancer" | "NodePort" | "cluster";
  /** The container's port, where there may be several. */
  to?: number | string;
}

export interface Ways {
  services: Service[];
  ingresses: Ingress[];
  routes: HTTPRoute[];
  /** At which the browser reaches a peer. An IPv6 address is in brackets. */
  host: string;
}

/** Returns a function that finds the Services of pods with given labels, and their addresses: those for people first. */
export function addressBook({ services, ingresses, routes, host }: Ways) {
  const within = groupBy(services, (service) => service.metadata.namespace);
  const named = groupBy([...ingresses.flatMap((i) => ofIngress(i, host)), ...routes.flatMap((r) => ofRoute(r, host))], (n) => n.service);
  return (namespace: string, labels: Record<string, string>) => {
    const own = (within.get(namespace) ?? []).filter(({ spec }) => {
      const selector = Object.entries(spec?.selector ?? {});
      return selector.length > 0 && selector.every(([key, value]) => labels[key] === value);
    });
    const all = [
      ...own.flatMap((service) => named.get(`${namespace}/${service.metadata.name}`) ?? []).map((n) => n.address),
      ...own.flatMap((service) => ofService(service, host, own.length > 1)),
      ...own.map(inside),
    ];
    return { services: own, addresses: [...new Map(all.map((address) => [address.text, address])).values()] };
  };
}

/** An address that a browser can open, unless its host is a wildcard. A path that is a pattern is left out of the link. */
function web(via: Address["via"], secure: boolean, host: string, path = "/"): Address {
  const text = host + (path === "/" ? "" : path);
  const plain = /^\/[\w\-./~%]*$/.test(path) ? path : "/";
  return { via, text, link: /^[\w.:[\]-]+$/.test(host) ? `${secure ? "https" : "http"}://${host}${plain}` : undefined };
}

function ofIngress({ metadata: { namespace = "" }, spec }: Ingress, peer: string) {
  const secure = (host = "") =>
    spec?.tls?.some(({ hosts }) => !hosts || hosts.some((h) => h === host || h === host.replace(/^[^.]+/, "*")));
  const paths = (spec?.rules ?? []).flatMap(({ host, http }) => (http?.paths ?? []).map(({ path, backend }) => ({ host, path, backend })));
  if (spec?.defaultBackend) paths.push({ host: undefined, path: "/", backend: spec.defaultBackend });
  return paths.map(({ host, path, backend }) => ({
    service: `${namespace}/${backend.service?.name ?? ""}`, address: web("Ingress", secure(host) ?? false, host ?? peer, path),
  }));
}

function ofRoute({ metadata, spec }: HTTPRoute, peer: string) {
  return (spec.rules ?? []).flatMap(({ matches, backendRefs = [] }) =>
    backendRefs.flatMap(({ name, namespace = metadata.namespace ?? "" }) => (spec.hostnames ?? [peer]).map((host) => ({
      service: `${namespace}/${name}`, address: web("HTTPRoute", false, host, matches?.[0]?.path?.value),
    }))));
}

/** Ports of protocols that no browser speaks: SSH, mail, DNS, MQTT and the usual databases. */
export const notWeb = new Set([22, 25, 53, 143, 445, 465, 587, 993, 1883, 3306, 5432, 5672, 6379, 8883, 27017]);

function ofService({ spec, status }: Service, peer: string, several: boolean): Address[] {
  const balancers = (status?.loadBalancer?.ingress ?? []).map(({ ip, hostname = "" }) => (ip?.includes(":") ? `[${ip}]` : ip ?? hostname));
  const hosts = spec?.loadBalancerClass === "rookery/peers" ? [peer] : balancers;
  return (spec?.ports ?? []).flatMap(({ port, nodePort, protocol = "TCP", targetPort, name, appProtocol }, _, all) => {
    const secure = [port, targetPort].some((p) => p === 443 || p === 8443) || [name, appProtocol].includes("https");
    const to = several || all.length > 1 ? targetPort : undefined;
    const at = (via: Address["via"], text: string): Address => {
      if (protocol !== "TCP") return { via, to, text: `${text}/${protocol.toLowerCase()}` };
      return notWeb.has(port) || notWeb.has(Number(targetPort)) ? { via, to, text } : { ...web(via, secure, text), to };
    };
    if (hosts.length > 0) return hosts.map((host) => at("LoadBalancer", `${host}:${port}`));
    return nodePort ? [at("NodePort", `${peer}:${nodePort}`)] : [];
  });
}

/** A Service of all ports, as Compose makes them, may have one only because Kubernetes wants one. */
function inside({ metadata: { name, namespace = "", annotations }, spec }: Service): Address {
  const all = annotations?.["rookery.io/all-ports"] === "true";
  const ports = all ? "" : [...new Set(spec?.ports?.map((p) => p.port))].join(", ");
  return { via: "cluster", text: `${name}.${namespace}${ports && ":"}${ports}` };
}
