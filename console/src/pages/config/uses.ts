// Who refers to a ConfigMap or Secret, and how.

import type { PodSpec } from "kubernetes-types/core/v1";
import type { Stored } from "../../api/kinds";
import { at, textAt } from "../../editor/json";
import type { ConfigKind } from "./entries";

export interface Use {
  kind: ConfigKind;
  name: string;
  /** Such as "the variable PASSWORD". */
  how: string;
  /** A running pod does not see a change. */
  atStart?: boolean;
}

const use = (kind: ConfigKind, name: string | undefined, how: string, atStart?: boolean): Use[] =>
  (name ? [{ kind, name, how, atStart }] : []);

export function usesOfPod(spec: PodSpec | undefined): Use[] {
  const containers = [...spec?.initContainers ?? [], ...spec?.containers ?? []];
  const variables = containers.flatMap(({ env = [], envFrom = [] }) => [
    ...env.flatMap(({ name, valueFrom }) => [
      ...use("ConfigMap", valueFrom?.configMapKeyRef?.name, `variable ${name}`, true),
      ...use("Secret", valueFrom?.secretKeyRef?.name, `variable ${name}`, true),
    ]),
    ...envFrom.flatMap(({ configMapRef, secretRef }) => [
      ...use("ConfigMap", configMapRef?.name, "all keys as variables", true),
      ...use("Secret", secretRef?.name, "all keys as variables", true),
    ]),
  ]);
  const files = (spec?.volumes ?? []).flatMap((volume) => {
    const mounts = containers.flatMap((container) => container.volumeMounts ?? [])
      .filter((mount) => mount.name === volume.name);
    const how = mounts.length > 0
      ? `mounted at ${[...new Set(mounts.map((mount) => mount.mountPath))].join(", ")}`
      : `volume ${volume.name}`;
    const atStart = mounts.some((mount) => mount.subPath ?? mount.subPathExpr);
    return [
      ...use("Secret", volume.secret?.secretName, how, atStart),
      ...use("ConfigMap", volume.configMap?.name, how, atStart),
      ...(volume.projected?.sources ?? []).flatMap(({ configMap, secret }) =>
        [...use("ConfigMap", configMap?.name, how, atStart), ...use("Secret", secret?.name, how, atStart)]),
    ];
  });
  return [
    ...variables, ...files,
    ...(spec?.imagePullSecrets ?? []).flatMap(({ name }) => use("Secret", name, "registry login")),
  ];
}

/** The uses of an Ingress, a Gateway, a ServiceAccount or a Source, in its own namespace. */
export function usesOfObject(object: Stored): Use[] {
  const list = (from: unknown, ...path: string[]) => [at(from, ...path) ?? []].flat(1);
  const secrets = (items: unknown[], field: string, how: string) =>
    items.flatMap((item) => use("Secret", textAt(item, field), how));
  switch (object.kind) {
    case "Ingress": {
      const passwords = Object.entries(object.metadata.annotations ?? {}).filter(([key]) => key.endsWith("/auth-secret"));
      return [
        ...secrets(list(object, "spec", "tls"), "secretName", "TLS certificate"),
        ...passwords.flatMap(([, name]) => use("Secret", name, "passwords")),
      ];
    }
    case "Gateway": {
      const refs = list(object, "spec", "listeners").flatMap((listener) => list(listener, "tls", "certificateRefs"));
      return secrets(refs.filter((ref) =>
        [object.metadata.namespace, ""].includes(textAt(ref, "namespace"))), "name", "TLS certificate");
    }
    case "ServiceAccount": return secrets(list(object, "imagePullSecrets"), "name", "registry login");
    case "Source": {
      const variables = list(object, "spec", "variablesFrom");
      return [
        ...secrets(list(object, "spec"), "secretName", "login"), ...secrets(variables, "secret", "variables"),
        ...variables.flatMap((from) => use("ConfigMap", textAt(from, "configMap"), "variables")),
      ];
    }
    default: return [];
  }
}
