// The ports of the form for an image, and the Services and Ingresses that they make.

import type { Service } from "kubernetes-types/core/v1";
import type { ObjectMeta } from "kubernetes-types/meta/v1";
import type { Ingress } from "kubernetes-types/networking/v1";
import { notWeb } from "../../model/addresses";

export interface Port {
  /** Empty: the row is not used. */
  port: string;
  protocol: "TCP" | "UDP";
  /** Undefined until the user chooses; see `reachOf`. */
  reach?: "cluster" | "nodePort" | "published" | "host";
  publishedPort: string;
  host: string;
  tls: "lan" | "acme" | "none";
}

export const noPort: Port = { port: "", protocol: "TCP", publishedPort: "", host: "", tls: "lan" };

/** A database is not opened to the LAN unasked. */
export const reachOf = ({ reach, port }: Port) => reach ?? (notWeb.has(Number(port)) ? "cluster" : "nodePort");

export const hostOf = (row: Port) => (reachOf(row) === "host" ? row.host.trim().toLowerCase() : "");

const outerOf = (row: Port) => reachOf(row) === "published" && Number(row.publishedPort || row.port);

/** What a row has in common with an earlier one. */
export function portError(row: Port, all: Port[]): string | false {
  const earlier = all.slice(0, all.indexOf(row)).filter((other) => other.port !== "" && other.protocol === row.protocol);
  const twice = (of: (one: Port) => unknown) => row.port !== "" && !!of(row) && earlier.some((other) => of(other) === of(row));
  if (twice((one) => Number(one.port))) return "This port is there twice.";
  return twice(outerOf) ? "Another one has the same port of the machines." : twice(hostOf) && "Another port has the same host name.";
}

const types = {
  cluster: { type: "ClusterIP" },
  nodePort: { type: "NodePort" },
  published: { type: "LoadBalancer", loadBalancerClass: "rookery/peers", allocateLoadBalancerNodePorts: false },
};

/**
 * The Service with the application's name has all ports. A Service opens all of its ports alike, so if they are reached in
 * different ways, each way from outside has one more.
 */
export function networkOf(name: string, rows: Port[], metadata: (suffix?: string) => ObjectMeta): (Service | Ingress)[] {
  const service = (type: keyof typeof types, some: Port[], suffix = ""): Service => {
    const ports = some.map((row) => {
      const { protocol } = row, targetPort = Number(row.port), outer = type === "published" && outerOf(row);
      return { name: `${protocol.toLowerCase()}-${targetPort}`, protocol, port: outer === false ? targetPort : outer, targetPort };
    });
    return { apiVersion: "v1", kind: "Service", metadata: metadata(suffix), spec: { ...types[type], selector: { app: name }, ports } };
  };
  const by = (reach: Port["reach"]) => rows.filter((row) => reachOf(row) === reach);
  const outside = (["nodePort", "published"] as const).filter((type) => by(type).length > 0);
  if (outside.every((type) => by(type).length === rows.length) && by("host").length === 0) {
    return rows.length > 0 ? [service(outside[0] ?? "cluster", rows)] : [];
  }
  return [
    service("cluster", rows),
    ...outside.map((type) => service(type, by(type), `-${type.toLowerCase()}`)),
    ...by("host").map((row, i) => ingressOf(name, row, metadata(i === 0 ? "" : `-${Number(row.port)}`))),
  ];
}

function ingressOf(name: string, row: Port, metadata: ObjectMeta): Ingress {
  const host = hostOf(row), { tls } = row;
  const backend = { service: { name, port: { number: Number(row.port) } } };
  return {
    apiVersion: "networking.k8s.io/v1", kind: "Ingress",
    metadata: { ...metadata, ...(tls === "acme" && { annotations: { "ingress.rookery.io/acme": "true" } }) },
    spec: {
      ...(tls !== "none" && { tls: [{ hosts: [host], ...(tls === "acme" && { secretName: `${metadata.name ?? name}-tls` }) }] }),
      rules: [{ host, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }],
    },
  };
}
