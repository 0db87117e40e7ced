// What every walk imports. docs/lab.md has an example.
import { test as base, expect, type BrowserContext, type Page } from "@playwright/test";
import { withRepository, type Repository } from "./harness/git";
import { guard, serveFrom } from "./harness/guard";
import { api, labCommand, peers, rookery } from "./harness/lab";
import { signIn, type Role } from "./harness/users";

export { expect } from "@playwright/test";
export { accessible } from "./harness/accessible";
export { addressOf, api, consoleOf, exec, peers, rookery } from "./harness/lab";
export { link, signInByLink, signInByToken, token, type Role } from "./harness/users";

/** The verbs of bin/lab that hurt a machine, and the verb that undoes each. */
const cures = {
  cut: "heal", wall: "unwall", freeze: "thaw", kill: "start", crash: "start", poweroff: "start",
} as const;
type Fault = keyof typeof cures;
type Verb = Fault | (typeof cures)[Fault] | "reboot";

interface Fixtures {
  /** A new namespace, deleted after the test. */
  namespace: string;
  /** Applies manifests in that namespace. */
  apply: (manifests: string) => Promise<string>;
  /** A new Git repository that the peers can fetch. */
  git: Repository;
  /** What the test's pages have done that none may. The test fails unless it ends empty. */
  offences: string[];
  /** Opens a page in a browser profile of its own, not signed in. */
  newPage: () => Promise<Page>;
  /** Pages that are signed in, each in a profile of its own. */
  admin: Page;
  member: Page;
  viewer: Page;
  /** Who `user` is; see asEachRole. */
  role: Role;
  user: Page;
  /** Runs a verb of bin/lab, in tests with the tag @fault only. What a test leaves broken is cured after it. */
  lab: (verb: Verb, host: string) => Promise<void>;
}

async function prepare(context: BrowserContext, offences: string[]) {
  await guard(context, offences);
  if (process.env.ROOKERY_CONSOLE_DIST) await serveFrom(context, process.env.ROOKERY_CONSOLE_DIST);
}

async function signedIn(newPage: () => Promise<Page>, role: Role, namespace = "") {
  const page = await newPage();
  await signIn(page, role, namespace);
  return page;
}

async function allReady() {
  for (const host of peers()) {
    await expect(() => api("GET", "/readyz", undefined, host)).toPass({ timeout: 120_000 });
  }
  await rookery("wait --for=condition=Ready nodes --all --timeout=120s");
}

export const test = base.extend<Fixtures>({
  namespace: async ({}, use, { file }) => {
    const area = /(\w+)\.spec\.ts$/.exec(file)?.[1] ?? "walk";
    const { metadata: { name } } = await api<{ metadata: { name: string } }>("POST", "/api/v1/namespaces", {
      metadata: { generateName: `${area.toLowerCase()}-` },
    });
    await use(name);
    await api("DELETE", `/api/v1/namespaces/${name}`).catch((error: unknown) => {
      if (!/: (404|409) /.test(String(error))) throw error; // else the test has deleted it
    });
  },
  apply: ({ namespace }, use) => use((manifests) => rookery(["-n", namespace, "apply", "-f", "-"], manifests)),
  git: ({}, use) => withRepository(use),
  offences: async ({}, use) => {
    const offences: string[] = [];
    await use(offences);
    expect(offences, "what no page may do").toEqual([]);
  },
  context: async ({ context, offences }, use) => {
    await prepare(context, offences);
    await use(context);
  },
  newPage: async ({ browser, offences }, use) => {
    const contexts: BrowserContext[] = [];
    await use(async () => {
      const context = await browser.newContext();
      contexts.push(context);
      await prepare(context, offences);
      return context.newPage();
    });
    await Promise.all(contexts.map((context) => context.close()));
  },
  admin: async ({ newPage }, use) => use(await signedIn(newPage, "admin")),
  member: async ({ namespace, newPage }, use) => use(await signedIn(newPage, "member", namespace)),
  viewer: async ({ namespace, newPage }, use) => use(await signedIn(newPage, "viewer", namespace)),
  role: ["admin", { option: true }],
  user: async ({ namespace, newPage, role }, use) => use(await signedIn(newPage, role, namespace)),
  // It takes the namespace so that it ends first: the peers are back before that is deleted.
  lab: [async ({ namespace }, use, { tags }) => {
    if (!tags.includes("@fault")) throw new Error(`${namespace}: a walk that hurts machines needs { tag: "@fault" }`);
    let owed: [Verb, string][] = [];
    await use(async (verb, host) => {
      await labCommand([verb, host]);
      owed = owed.filter(([cure, of]) => of !== host || cure !== (verb in cures ? cures[verb as Fault] : verb));
      if (verb in cures) owed.unshift([cures[verb as Fault], host]);
    });
    for (const cure of owed) await labCommand(cure);
    await allReady();
  }, { timeout: 300_000 }],
});

/**
 * Declares tests twice: `user` is an administrator in the one, and a member of `namespace` in the other. The role that
 * is not `always` has the tag @soak.
 */
export function asEachRole(declare: (role: Role) => void, always: Role = "member") {
  for (const role of ["admin", "member"] as const) {
    test.describe(`as ${role}`, { tag: role === always ? [] : "@soak" }, () => {
      test.use({ role });
      declare(role);
    });
  }
}

/** Begins a walk that checks data: a second try must not hide a loss, so it fails at once. */
export function noRetry() {
  expect(test.info().retry, "this walk checks data, so its first failure counts").toBe(0);
}
