// What the user may do. This only decides what is offered: the API decides what is done.

import type { Kind } from "./kinds";
import { settled } from "./live";
import { usePoll } from "./poll";
import { user } from "./session";

export interface Rights {
  /** False for everything until `known`. `on` is a subresource, such as "exec", or an object's name. */
  may: (verb: string, kind: Pick<Kind, "group" | "resource">, on?: { subresource?: string; name?: string }) => boolean;
  /** Whether the routes of /rookery/v1 for administrators are open. */
  admin: boolean;
  known: boolean;
}

interface ResourceRule {
  verbs: string[];
  apiGroups?: string[];
  resources?: string[];
  resourceNames?: string[];
}

/** No namespace has this name, so that the rules for it are those that hold in the whole cluster. */
const everywhere = "*";

/** The user's rights in a namespace. If it is empty: in all namespaces at once, and on kinds that have none. */
export function useRights(namespace: string): Rights {
  const admin = user.value?.admin ?? false;
  const path = admin ? null : "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews";
  const review = usePoll<{ status?: { resourceRules: ResourceRule[] | null } }>(path, 60, {
    method: "POST",
    body: { apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectRulesReview", spec: { namespace: namespace || everywhere } },
  });
  const rules = review.value?.status?.resourceRules ?? [];
  return { admin, known: admin || settled(review), may: (...asked) => admin || rules.some((rule) => allows(rule, ...asked)) };
}

/** Whether a rule of RBAC allows something. */
export function allows(rule: ResourceRule, ...[verb, kind, { subresource, name } = {}]: Parameters<Rights["may"]>): boolean {
  const has = (list: string[] | undefined, ...any: string[]) => list?.some((x) => x === "*" || any.includes(x)) ?? false;
  const resources = subresource ? [`${kind.resource}/${subresource}`, `*/${subresource}`] : [kind.resource];
  const named = !rule.resourceNames?.length || (name !== undefined && rule.resourceNames.includes(name));
  return has(rule.verbs, verb) && has(rule.apiGroups, kind.group) && has(rule.resources, ...resources) && named;
}
