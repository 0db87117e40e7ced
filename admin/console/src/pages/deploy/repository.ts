// The request that adds a Source for a Git repository.

import type { Finding } from "../project/work";
import { filled, variableError, type Variable } from "./wish";

/** The fields of the form, as they are typed. */
export interface Repository {
  address: string;
  refKind: "branch" | "tag" | "commit";
  ref: string;
  path: string;
  username: string;
  password: string;
  ca: string;
  account: string;
  variables: Variable[];
}

export const blank: Repository = {
  address: "", refKind: "branch", ref: "", path: "", username: "", password: "", ca: "", account: "", variables: [],
};

export const isSSH = (address: string) => /^(ssh:\/\/|[^\s/@:]+@[^\s/]+:)/.test(address.trim());

/** Puts https:// before HOST/PATH. */
export const withScheme = (address: string) => address.trim().replace(/^(?=\w[\w.-]*(:\d+)?\/)/, "https://");

export function checkAddress(address: string): void {
  if (!isSSH(address) && !/^https?:\/\/[^\s/]+\/\S*$/.test(withScheme(address))) {
    throw new Error("Write the address as https://HOST/PATH, or for SSH as git@HOST:PATH.");
  }
}

/** The values of the secret variables, or of the others. It throws if a name is wrong. */
export function valuesOf(all: Variable[], secret: boolean): Record<string, string> {
  if (all.some((v) => variableError(v, all))) throw new Error("Correct the variables first.");
  return Object.fromEntries(filled(all).filter((v) => v.secret === secret).map((v) => [v.name, v.value]));
}

export const aboutVariables =
  "They fill in ${site.NAME} and Compose's ${NAME}, and stand in for a .env that is not in Git. Viewers see those that are not secret.";

/** Takes the branch and the directory out of the address of a page of GitHub, GitLab or Gitea. */
export function unpacked(typed: Repository): Repository {
  const form = { ...typed, address: withScheme(typed.address) };
  const page = /^(https?:\/\/[^/]+\/[^/]+\/.+?)\/(?:-\/)?(?:tree|blob|src\/branch)\/([^/?#]+)\/?([^?#]*)/;
  const [, address, ref = "", path = ""] = page.exec(form.address) ?? [];
  return address && !form.address.endsWith(".git") ? { ...form, address, refKind: "branch", ref, path } : form;
}

/** The namespace of the Sources that have all rights. */
export const site = "kube-system";

/** The Secret of an SSH origin. */
export type Keys = Partial<Record<"known_hosts" | "identity" | "identity.pub", string>>;

/** The body for POST …/sources. */
export function requestOf(form: Repository, name: string, keys: Keys) {
  const [url = "", branch = ""] = form.address.trim().split("#"); // as `rookery sync list` prints it
  const ref = form.ref.trim() ? { [form.refKind]: form.ref.trim() } : { branch };
  const login = isSSH(url) ? keys : { username: form.username.trim(), password: form.password.trim(), "ca.crt": form.ca.trim() };
  return {
    name,
    spec: {
      git: { url, ...ref }, path: form.path.trim().replace(/^\/+/, ""), serviceAccountName: form.account.trim(),
      variables: valuesOf(form.variables, false),
    },
    secretVariables: valuesOf(form.variables, true),
    secret: Object.fromEntries(Object.entries(login).filter(([, value]) => value)),
  };
}

/** What a Source would do, and the request with which it can. */
export interface Proposal {
  namespace: string;
  spec: { serviceAccountName: string; variables?: Record<string, string> };
  allowPorts?: string;
  /** What it needs all rights for, if the user has not asked for them. */
  site?: string[];
  copied?: string[];
  version?: { name: string; message?: string };
  items?: { kind: string; namespace?: string; name: string; action: "Create" | "Update" | "Delete"; diff?: string }[];
}

/** The answer to a dry run. Before there is a review, an SSH server has to be trusted, and to be given the deploy key. */
export interface Answer {
  hostKey?: { fingerprints: string[]; knownHosts: string };
  deployKey?: string;
  identity?: string;
  review?: Proposal;
  findings?: Finding[];
}
