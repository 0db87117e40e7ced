// Makes the objects of an application from the few things that the form for an image asks.

import type { Deployment } from "kubernetes-types/apps/v1";
import type { Container, PersistentVolumeClaim, Secret, Service } from "kubernetes-types/core/v1";
import type { Ingress } from "kubernetes-types/networking/v1";
import { literal } from "../../model/variables";
import { words } from "../../model/words";

export interface Variable {
  name: string;
  value: string;
  secret: boolean;
}

/** The fields of the form, as they are typed. */
export interface Wish {
  image: string;
  /** The login at the image's registry, if it needs one. */
  username: string;
  password: string;
  name: string;
  port: string;
  reach: "cluster" | "nodePort" | "published" | "host";
  publishedPort: string;
  host: string;
  tls: "lan" | "acme" | "none";
  variables: Variable[];
  /** Where the volume is mounted; empty: there is none. */
  path: string;
  gibibytes: string;
  replicas: string;
  mebibytes: string;
  args: string;
}

export const blank: Wish = {
  image: "", username: "", password: "", name: "", port: "", reach: "nodePort", publishedPort: "", host: "", tls: "lan",
  variables: [], path: "", gibibytes: "1", replicas: "1", mebibytes: "", args: "",
};

/** The rows that are not empty. */
export const filled = (variables: Variable[]) =>
  variables.map((v) => ({ ...v, name: v.name.trim() })).filter((v) => v.name !== "" || v.value !== "");

/** What is wrong with the name of one of the variables. */
export function variableError(variable: Variable, all: Variable[]): string | false {
  const name = variable.name.trim();
  if (name === "") return variable.value !== "" && "It needs a name.";
  if (!/^[\w.-]+$/.test(name)) return "Use letters, digits, _, . and -.";
  return all.find((other) => other.name.trim() === name) !== variable && "This name is used twice.";
}

type Made = Secret | PersistentVolumeClaim | Service | Ingress | Deployment;

/** The objects, in the order in which they are applied. */
export function objectsOf(wish: Wish, namespace: string): Made[] {
  const { name, port, path } = wish;
  const metadata = (suffix = "") => ({ name: name + suffix, namespace, labels: { app: name } });
  const secrets = filled(wish.variables).filter((v) => v.secret);
  const made: (Made | false)[] = [
    secrets.length > 0 && {
      apiVersion: "v1", kind: "Secret", metadata: metadata("-env"),
      stringData: Object.fromEntries(secrets.map((v) => [v.name, v.value])),
    },
    wish.username !== "" && {
      apiVersion: "v1", kind: "Secret", metadata: metadata("-registry"), type: "kubernetes.io/dockerconfigjson",
      stringData: { ".dockerconfigjson": loginOf(wish) },
    },
    path !== "" && {
      apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: metadata("-data"),
      spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: `${Number(wish.gibibytes)}Gi` } } },
    },
    port !== "" && { apiVersion: "v1", kind: "Service", metadata: metadata(), spec: serviceOf(wish) },
    port !== "" && wish.reach === "host" && ingressOf(wish, metadata()),
    { apiVersion: "apps/v1", kind: "Deployment", metadata: metadata(), spec: deploymentOf(wish) },
  ];
  return made.filter((object) => object !== false);
}

/** The host of an image's registry, by Docker's rule. */
export const registryOf = (image: string) => /^([^/]*[.:][^/]*|localhost)\//.exec(image.trim())?.[1] ?? "docker.io";

const loginOf = ({ image, username, password }: Wish) =>
  JSON.stringify({ auths: { [registryOf(image)]: { username: username.trim(), password } } });

function deploymentOf(wish: Wish): Deployment["spec"] {
  const { name, path } = wish;
  return {
    replicas: path ? 1 : Number(wish.replicas),
    selector: { matchLabels: { app: name } },
    ...(path && { strategy: { type: "Recreate" } }), // never two writers
    template: {
      metadata: { labels: { app: name } },
      spec: {
        enableServiceLinks: false, // a Service called redis would set REDIS_PORT=tcp://…, which images take for their own
        containers: [containerOf(wish)],
        ...(wish.username && { imagePullSecrets: [{ name: `${name}-registry` }] }),
        ...(path && { volumes: [{ name: "data", persistentVolumeClaim: { claimName: `${name}-data` } }] }),
      },
    },
  };
}

function containerOf({ name, image, port, path, mebibytes, ...wish }: Wish): Container {
  const args = words(wish.args) ?? [];
  const env = filled(wish.variables).map((v) => (v.secret
    ? { name: v.name, valueFrom: { secretKeyRef: { name: `${name}-env`, key: v.name } } }
    : { name: v.name, value: literal(v.value) }));
  return {
    name, image: image.trim(),
    ...(args.length > 0 && { args: args.map(literal) }),
    ...(env.length > 0 && { env }),
    ...(port && { ports: [{ containerPort: Number(port) }], readinessProbe: { tcpSocket: { port: Number(port) }, periodSeconds: 2 } }),
    ...(mebibytes && { resources: { limits: { memory: `${Number(mebibytes)}Mi` } } }),
    ...(path && { volumeMounts: [{ name: "data", mountPath: path }] }),
  };
}

function serviceOf({ name, port, reach, publishedPort }: Wish): Service["spec"] {
  const selector = { app: name }, targetPort = Number(port);
  if (reach !== "published") {
    return { type: reach === "nodePort" ? "NodePort" : "ClusterIP", selector, ports: [{ port: targetPort, targetPort }] };
  }
  return {
    type: "LoadBalancer", loadBalancerClass: "rookery/peers", allocateLoadBalancerNodePorts: false, selector,
    ports: [{ port: Number(publishedPort || port), targetPort }],
  };
}

function ingressOf({ name, port, tls, ...wish }: Wish, metadata: Ingress["metadata"]): Ingress {
  const host = wish.host.trim().toLowerCase();
  const backend = { service: { name, port: { number: Number(port) } } };
  return {
    apiVersion: "networking.k8s.io/v1", kind: "Ingress",
    metadata: { ...metadata, ...(tls === "acme" && { annotations: { "ingress.rookery.io/acme": "true" } }) },
    spec: {
      ...(tls !== "none" && { tls: [{ hosts: [host], ...(tls === "acme" && { secretName: `${name}-tls` }) }] }),
      rules: [{ host, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }],
    },
  };
}
