// The ConfigMaps and Secrets that a pod refers to.

import type { PodSpec } from "kubernetes-types/core/v1";

export interface Use {
  kind: "ConfigMap" | "Secret";
  name: string;
  /** If it is about one key only. */
  key?: string;
  /** Such as "variable PASSWORD". */
  how: string;
  /** The same in a word, for a pod. */
  as?: "variables" | "files" | "registry login";
  /** The pod starts without it. */
  optional?: boolean;
  /** A running pod does not see a change. */
  atStart?: boolean;
}

/** The use by a reference, if there is one. */
export const referred = (kind: Use["kind"], { name, key, optional }: Partial<Use> = {}, way: Omit<Use, "kind" | "name">): Use[] =>
  (name ? [{ kind, name, key, optional, ...way }] : []);

export function usesOfPod(spec: PodSpec | undefined): Use[] {
  const containers = [...spec?.initContainers ?? [], ...spec?.containers ?? []];
  const variable = (how: string) => ({ how, as: "variables", atStart: true }) as const;
  const variables = containers.flatMap(({ env = [], envFrom = [] }) => [
    ...envFrom.flatMap(({ configMapRef, secretRef }) => [
      ...referred("ConfigMap", configMapRef, variable("all keys as variables")),
      ...referred("Secret", secretRef, variable("all keys as variables")),
    ]),
    ...env.flatMap(({ name, valueFrom }) => [
      ...referred("ConfigMap", valueFrom?.configMapKeyRef, variable(`variable ${name}`)),
      ...referred("Secret", valueFrom?.secretKeyRef, variable(`variable ${name}`)),
    ]),
  ]);
  const files = (spec?.volumes ?? []).flatMap(({ name, configMap, secret, projected }) => {
    if (name.startsWith("kube-api-access-")) return []; // every pod gets it
    const mounts = containers.flatMap((container) => container.volumeMounts ?? []).filter((mount) => mount.name === name);
    const paths = [...new Set(mounts.map((mount) => mount.mountPath))].join(", ");
    const atStart = mounts.some((mount) => mount.subPath ?? mount.subPathExpr);
    const way = { how: paths ? `mounted at ${paths}` : `volume ${name}`, as: "files", atStart } as const;
    const own = { configMap, secret: { name: secret?.secretName, optional: secret?.optional } };
    return [own, ...projected?.sources ?? []]
      .flatMap((source) => [...referred("ConfigMap", source.configMap, way), ...referred("Secret", source.secret, way)]);
  });
  const login = { how: "registry login", as: "registry login", optional: true } as const;
  return [...variables, ...files, ...(spec?.imagePullSecrets ?? []).flatMap((secret) => referred("Secret", secret, login))];
}
