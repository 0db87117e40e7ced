// Which objects beside pods refer to a ConfigMap or Secret, and how.

import type { Stored } from "../../api/kinds";
import { at, textAt } from "../../editor/json";
import { referred, type Use } from "../../model/uses";

const use = (kind: Use["kind"], name: string, how: string) => referred(kind, { name }, { how });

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
