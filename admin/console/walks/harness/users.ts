// Signs pages in as people do: an administrator by a link, the user of one namespace by a token.
import { expect, type Page } from "@playwright/test";
import { api, consoleOf } from "./lab";

/** A member has the ClusterRole edit in one namespace, a viewer has view there, and an operator has its own. */
export type Role = "admin" | "member" | "viewer" | "operator";

/** What `rookery console` prints. */
export async function link(host = "h1"): Promise<string> {
  const { token } = await api<{ token: string }>("POST", "/session", undefined, host);
  return `${consoleOf(host)}#link=${token}`;
}

/** The token of a new ServiceAccount that has a role in one namespace. */
export async function token(namespace: string, role: string, kind = "ClusterRole"): Promise<string> {
  const accounts = `/api/v1/namespaces/${namespace}/serviceaccounts`;
  const { metadata: { name } } = await api<{ metadata: { name: string } }>("POST", accounts, {
    metadata: { generateName: `${role.replace(":", "-")}-` },
  });
  await api("POST", `/apis/rbac.authorization.k8s.io/v1/namespaces/${namespace}/rolebindings`, {
    metadata: { name },
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind, name: role },
    subjects: [{ kind: "ServiceAccount", namespace, name }],
  });
  return (await api<{ status: { token: string } }>("POST", `${accounts}/${name}/token`, { spec: {} })).status.token;
}

async function signedIn(page: Page) {
  await expect(page.getByRole("navigation", { includeHidden: true }).first()).toBeAttached({ timeout: 45_000 });
}

export async function signInByLink(page: Page, host = "h1") {
  await page.goto(await link(host));
  await signedIn(page);
}

export async function signInByToken(page: Page, bearer: string, host = "h1") {
  await page.goto(consoleOf(host));
  const field = page.getByLabel(/token/i).and(page.locator("input, textarea"));
  await field.fill(bearer);
  await page.getByRole("button", { name: "Sign in with the token" }).click();
  await signedIn(page);
}

export async function signIn(page: Page, role: Role, namespace: string) {
  if (role === "admin") await signInByLink(page);
  else await signInByToken(page, await token(namespace, { member: "edit", viewer: "view", operator: "rookery:operator" }[role]));
}
