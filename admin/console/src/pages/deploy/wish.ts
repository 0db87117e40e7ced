// Makes the objects of an application from the few things that the form for an image asks.

import type { Deployment } from "kubernetes-types/apps/v1";
import type { Container, PersistentVolumeClaim, Secret, Service } from "kubernetes-types/core/v1";
import type { Ingress } from "kubernetes-types/networking/v1";
import { literal } from "../../model/variables";
import { words } from "../../model/words";
import { toName } from "./names";
import { networkOf, noPort, type Port } from "./ports";

export interface Variable {
  name: string;
  value: string;
  secret: boolean;
}

export interface Volume {
  /** Where it is mounted; empty: the row is not used. */
  path: string;
  gibibytes: string;
}

/** The fields of the form, as they are typed. */
export interface Wish {
  image: string;
  /** The login at the image's registry, if it needs one. */
  username: string;
  password: string;
  name: string;
  ports: Port[];
  variables: Variable[];
  volumes: Volume[];
  replicas: string;
  mebibytes: string;
  args: string;
  /** It is updated when its tag gets a new image. */
  follows: boolean;
}

export const noVolume: Volume = { path: "", gibibytes: "1" };

export const blank: Wish = {
  image: "", username: "", password: "", name: "", ports: [noPort], variables: [], volumes: [noVolume],
  replicas: "1", mebibytes: "", args: "", follows: false,
};

const portsOf = (wish: Wish) => wish.ports.filter(({ port }) => port !== "");

/** The volumes, each with its name in the pod: "data" for an only one, and else one made of its directory. */
export function volumesOf(wish: Wish) {
  const rows = wish.volumes.filter(({ path }) => path !== ""), names = rows.map(({ path }) => toName(path) || "data");
  return rows.map((row, i) => {
    const own = names[i] ?? "", name = rows.length === 1 ? "data" : names.indexOf(own) === i ? own : `${own}--${i + 1}`;
    return { ...row, name, claimName: `${wish.name}-${name}` };
  });
}

export function volumeError(row: Volume, all: Volume[]): string | false {
  const directory = ({ path }: Volume) => path.replace(/\/+$/, "");
  if (row.path.includes(":")) return "Write only the directory in the container: of Docker's -v /srv/wiki:/data, that is /data.";
  if (row.path !== row.path.trim()) return "Remove the space around it.";
  if (!row.path.startsWith("/")) return row.path !== "" && "Write an absolute path in the container, such as /data.";
  return all.find((other) => other.path !== "" && directory(other) === directory(row)) !== row && "This directory is there twice.";
}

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
  const { name } = wish;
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
    ...volumesOf(wish).map((volume): Made => ({
      apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { ...metadata(), name: volume.claimName },
      spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: `${Number(volume.gibibytes)}Gi` } } },
    })),
    ...networkOf(name, portsOf(wish), metadata),
    {
      apiVersion: "apps/v1", kind: "Deployment", spec: deploymentOf(wish),
      metadata: { ...metadata(), ...(wish.follows && { annotations: { "rookery.io/image-updates": "always" } }) },
    },
  ];
  return made.filter((object) => object !== false);
}

/** The host of an image's registry, by Docker's rule. */
export const registryOf = (image: string) => /^([^/]*[.:][^/]*|localhost)\//.exec(image.trim())?.[1] ?? "docker.io";

const loginOf = ({ image, username, password }: Wish) =>
  JSON.stringify({ auths: { [registryOf(image)]: { username: username.trim(), password } } });

function deploymentOf(wish: Wish): Deployment["spec"] {
  const { name } = wish;
  const volumes = volumesOf(wish).map((v) => ({ name: v.name, persistentVolumeClaim: { claimName: v.claimName } }));
  return {
    replicas: volumes.length > 0 ? 1 : Number(wish.replicas),
    selector: { matchLabels: { app: name } },
    ...(volumes.length > 0 && { strategy: { type: "Recreate" } }), // never two writers
    template: {
      metadata: { labels: { app: name }, annotations: { "rookery.io/keep-image": "true" } },
      spec: {
        enableServiceLinks: false, // a Service called redis would set REDIS_PORT=tcp://…, which images take for their own
        containers: [containerOf(wish)],
        ...(wish.username && { imagePullSecrets: [{ name: `${name}-registry` }] }),
        ...(volumes.length > 0 && { volumes }),
      },
    },
  };
}

function containerOf(wish: Wish): Container {
  const { name, image, mebibytes } = wish;
  const ports = portsOf(wish).map(({ port, protocol }) => ({ containerPort: Number(port), protocol }));
  const probed = ports.find(({ protocol }) => protocol === "TCP");
  const volumeMounts = volumesOf(wish).map((v) => ({ name: v.name, mountPath: v.path }));
  const args = words(wish.args) ?? [];
  const env = filled(wish.variables).map((v) => (v.secret
    ? { name: v.name, valueFrom: { secretKeyRef: { name: `${name}-env`, key: v.name } } }
    : { name: v.name, value: literal(v.value) }));
  return {
    name, image: image.trim(),
    imagePullPolicy: "IfNotPresent", // as in Docker: a restart or a failover is no update, also of the tag latest
    ...(args.length > 0 && { args: args.map(literal) }),
    ...(env.length > 0 && { env }),
    ...(ports.length > 0 && { ports }),
    ...(probed && { readinessProbe: { tcpSocket: { port: probed.containerPort }, periodSeconds: 2 } }),
    ...(mebibytes && { resources: { limits: { memory: `${Number(mebibytes)}Mi` } } }),
    ...(volumeMounts.length > 0 && { volumeMounts }),
  };
}
