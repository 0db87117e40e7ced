// Who has signed in. All tabs of a browser share the session.

import { effect, signal } from "@preact/signals";
import type { UserInfo } from "kubernetes-types/authentication/v1";
import { read } from "./client";
import { token } from "./token";

const key = "rookery-token";

export interface User {
  name: string;
  /** In system:masters, and so allowed all of /rookery/v1. */
  admin: boolean;
  /** Those in which the user has rights, for one who may not list namespaces. */
  namespaces: string[];
}

/** Whoever has signed in; null until the peer has said so. */
export const user = signal<User | null>(null);

/** Who a token stands for. It throws a Failure if it is not accepted. */
export async function identify(shown: string): Promise<User> {
  const { status } = await read<{ status: { userInfo: UserInfo } }>("/apis/authentication.k8s.io/v1/selfsubjectreviews", {
    method: "POST", token: shown, body: { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" },
  });
  const name = status.userInfo.username ?? "";
  const own = /^system:serviceaccount:([^:]+):/.exec(name)?.[1];
  return { name, admin: status.userInfo.groups?.includes("system:masters") ?? false, namespaces: own ? [own] : [] };
}

/** Takes up the stored session, or that of a link in the address. */
export async function resume(): Promise<void> {
  token.value = localStorage.getItem(key);
  const link = /^#link=(.+)$/.exec(location.hash)?.[1];
  if (link) {
    history.replaceState(null, "", location.pathname);
    token.value = (await read<{ token: string }>("/session", { method: "POST", token: link })).token;
  }
  addEventListener("storage", () => { token.value = localStorage.getItem(key); });
  effect(() => {
    user.value = null;
    if (token.value === null) {
      localStorage.removeItem(key);
      return;
    }
    localStorage.setItem(key, token.value);
    void identify(token.value).then((who) => { user.value = who; });
  });
}

export function signOut(): void {
  token.value = null;
}
