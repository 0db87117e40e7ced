// The request that adds a Source for a Git repository.

import { filled, type Variable } from "./wish";

/** The fields of the form, as they are typed. */
export interface Repository {
  address: string;
  refKind: "branch" | "tag" | "commit";
  ref: string;
  path: string;
  username: string;
  password: string;
  account: string;
  variables: Variable[];
}

export const blank: Repository = {
  address: "", refKind: "branch", ref: "", path: "", username: "", password: "", account: "", variables: [],
};

export const isSSH = (address: string) => /^(ssh:\/\/|[^\s/@:]+@[^\s/]+:)/.test(address.trim());

/** Takes the branch and the directory out of the address of a page of GitHub, GitLab or Gitea. */
export function unpacked(form: Repository): Repository {
  const page = /^(https?:\/\/[^/]+\/[^/]+\/.+?)\/(?:-\/)?(?:tree|blob|src\/branch)\/([^/?#]+)\/?([^?#]*)/;
  const [, address, ref = "", path = ""] = page.exec(form.address.trim()) ?? [];
  return address && !form.address.trim().endsWith(".git") ? { ...form, address, refKind: "branch", ref, path } : form;
}

/** The body for POST …/sources. `knownHosts` is the SSH server's key, once the user trusts it. */
export function requestOf(form: Repository, name: string, knownHosts?: string) {
  const [url = "", branch = ""] = form.address.trim().split("#"); // as `rookery sync list` prints it
  const ref = form.ref.trim() ? { [form.refKind]: form.ref.trim() } : { branch };
  const login = isSSH(url) ? { known_hosts: knownHosts } : { username: form.username.trim(), password: form.password };
  return {
    name,
    spec: {
      git: { url, ...ref }, path: form.path.trim().replace(/^\/+/, ""), serviceAccountName: form.account.trim(),
      variables: Object.fromEntries(filled(form.variables).map((v) => [v.name, v.value])),
    },
    secret: Object.fromEntries(Object.entries(login).filter(([, value]) => value)),
  };
}

export interface Added {
  /** The server is not known, and nothing was added. */
  hostKey?: { fingerprints: string[]; knownHosts: string };
  deployKey?: string;
}
