// Shows who uses a ConfigMap or Secret.

import { useMemo } from "preact/hooks";
import { useApplications } from "../../api/applications";
import * as kinds from "../../api/kinds";
import { settled, type Live } from "../../api/live";
import { useRights } from "../../api/rights";
import type { Reference } from "../../api/site";
import { useList } from "../../api/watch";
import { groupBy } from "../../model/format";
import { linkTo } from "../../model/links";
import { usesOfPod, type Use } from "../../model/uses";
import { Name } from "../../ui/table";
import { usesOfObject } from "./uses";

export interface User extends Reference {
  uses: Use[];
}

const gateways = kinds.kind("gateway.networking.k8s.io/v1", "Gateway", "gateways");
const serviceAccounts = kinds.kind("v1", "ServiceAccount", "serviceaccounts");

const keyOf = ({ namespace = "", kind, name }: Reference) => `${namespace}/${kind}/${name}`;

/** Looks up the users of a ConfigMap or Secret, among the objects of a namespace, or of all, that the user may list. */
export function useUsers(namespace: string): Live<(used: Reference) => User[]> {
  const { may, known } = useRights(namespace), where = (kind: kinds.Kind) => (may("list", kind) ? namespace : null);
  const { value: applications, failure } = useApplications(namespace);
  const ingresses = useList(kinds.ingresses, where(kinds.ingresses));
  const accounts = useList(serviceAccounts, where(serviceAccounts));
  const sources = useList(kinds.sources, where(kinds.sources)), gates = useList(gateways, where(gateways));
  const value = useMemo(() => {
    const others = [ingresses, accounts, sources, gates].flatMap<kinds.Stored>((list) => list.value ?? []);
    const users: User[] = [
      // Pods of an earlier version count as long as they run.
      ...(applications ?? []).map(({ kind, namespace: space, name, template, pods }) =>
        ({ kind, namespace: space, name, uses: [template, ...pods].flatMap(({ spec }) => usesOfPod(spec)) })),
      ...others.map((object) =>
        ({
          kind: object.kind ?? "", namespace: object.metadata.namespace, name: object.metadata.name,
          uses: usesOfObject(object),
        })),
    ];
    const pairs = users.flatMap((user) => [...groupBy(user.uses, (use) => keyOf({ ...use, namespace: user.namespace }))]
      .map(([key, uses]) => ({ key, user: { ...user, uses } })));
    const byKey = groupBy(pairs, (pair) => pair.key);
    return (used: Reference) => byKey.get(keyOf(used))?.map((pair) => pair.user) ?? [];
  }, [applications, ingresses, accounts, sources, gates]);
  const complete = known && applications && (!may("list", kinds.ingresses) || settled(ingresses));
  return { value: complete ? value : undefined, failure };
}

export function UserList({ users }: { users: User[] }) {
  return (
    <ul class="plain stack tight">
      {users.map((user) => (
        <li key={keyOf(user)}>
          <Name href={linkTo(user)} sub={`${user.kind} · ${[...new Set(user.uses.map((use) => use.how))].join(", ")}`}>
            {user.name}
          </Name>
        </li>
      ))}
    </ul>
  );
}

/** The first few users in a line. */
export function UserLinks({ users, most = 3 }: { users: User[]; most?: number }) {
  return (
    <>
      {users.slice(0, most).map((user, i) => (
        <span key={keyOf(user)}>{i > 0 && ", "}<a href={linkTo(user)} title={user.kind}>{user.name}</a></span>
      ))}
      {users.length > most && <span class="soft"> and {users.length - most} more</span>}
    </>
  );
}
