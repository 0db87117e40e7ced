// Deploying from an image, a manifest and Git. project.spec.ts has Compose.
import type { Page } from "@playwright/test";
import type { Deployment } from "kubernetes-types/apps/v1";
import type { ConfigMap, Secret, Service } from "kubernetes-types/core/v1";
import { accessible, addressOf, api, asEachRole, expect, rookery, signInByToken, test, token } from "./fixtures";

const field = (page: Page, label: string) => page.getByLabel(label, { exact: true });
const button = (page: Page, name: string) => page.getByRole("main").getByRole("button", { name, exact: true });

asEachRole((role) => {
  test("deploys an image with ports, variables and volumes", async ({ user, namespace, request }) => {
    await user.goto("#/deploy");
    await expect(user.getByRole("link", { name: /^An image/ })).toBeVisible();
    await expect(user.getByRole("link", { name: /^A Git repository/ })).toHaveCount(role === "admin" ? 1 : 0);
    if (role === "admin") await accessible(user);
    await user.getByRole("link", { name: /^An image/ }).click();
    await field(user, "Image").fill("localhost/hello:1");
    await expect(field(user, "Name")).toHaveValue("hello");
    await field(user, "Namespace").selectOption(namespace);
    await field(user, "Port").fill("8080");
    await field(user, "Directory to keep").fill("/data");
    await button(user, "Add a port").click();
    await field(user, "Port").last().fill("5353");
    await field(user, "Protocol").last().selectOption("UDP");
    await field(user, "Reached").last().selectOption("Only in the cluster");
    await button(user, "Add a volume").click();
    await field(user, "Directory to keep").last().fill("/config");
    await field(user, "Arguments").fill("serve");
    for (const [i, name, value] of [[1, "GREETING", "<b>$(HOME)"], [2, "PASSWORD", "sesame"]] as const) {
      await button(user, "Add a variable").click();
      await user.getByRole("group", { name: `Variable ${i}` }).getByLabel("Variable's name").fill(name);
      await user.getByRole("group", { name: `Variable ${i}` }).getByLabel("Value").fill(value);
    }
    await user.getByRole("group", { name: "Variable 2" }).getByLabel("Secret").check();
    if (role === "admin") await accessible(user);
    await button(user, "Review").click();
    await expect(button(user, "Deploy")).toBeEnabled();
    await expect(user.getByRole("main")).not.toContainText("sesame");
    await button(user, "Deploy").click();
    await expect(user).toHaveURL(new RegExp(`#/app/${namespace}/Deployment/hello$`));

    expect(JSON.stringify(await api<Deployment>("GET", `/apis/apps/v1/namespaces/${namespace}/deployments/hello`))).not.toContain("sesame");
    expect((await api<Secret>("GET", `/api/v1/namespaces/${namespace}/secrets/hello-env`)).data).toEqual({ PASSWORD: btoa("sesame") });
    await api("GET", `/api/v1/namespaces/${namespace}/persistentvolumeclaims/hello-config`);
    const { spec } = await api<Service>("GET", `/api/v1/namespaces/${namespace}/services/hello-nodeport`);
    expect(spec?.ports).toMatchObject([{ port: 8080 }]);
    const port = spec?.ports?.[0]?.nodePort ?? 0;
    await expect(async () => {
      expect(await (await request.get(`http://${addressOf("h1")}:${port}/`, { timeout: 2000 })).text()).toContain("<b>$(HOME) from pod");
    }).toPass();
  });

  test("applies a manifest that is typed and dropped, after its difference", { tag: "@soak" }, async ({
    user, namespace,
  }) => {
    const configMap = (name: string) => `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ${name}}\ndata:\n  text: |\n    ---\n    ${name}\n`;
    await user.goto("#/deploy/manifest");
    await field(user, "Namespace").selectOption(namespace);
    await field(user, "Manifest").fill("kind: [");
    await button(user, "Review").click();
    await expect(user.getByRole("alert")).toContainText("Line 1");
    await field(user, "Manifest").fill(configMap("typed"));
    const dataTransfer = await user.evaluateHandle((text) => {
      const transfer = new DataTransfer();
      transfer.items.add(new File([text], "dropped.yaml"));
      return transfer;
    }, configMap("dropped"));
    await field(user, "Manifest").dispatchEvent("drop", { dataTransfer });
    await expect(field(user, "Manifest")).toContainText("dropped");
    if (role === "admin") await accessible(user);
    await button(user, "Review").click();
    await button(user, "Apply").click();
    for (const name of ["typed", "dropped"]) {
      await expect(async () => {
        expect((await api<ConfigMap>("GET", `/api/v1/namespaces/${namespace}/configmaps/${name}`)).data).toEqual({ text: `---\n${name}\n` });
      }).toPass();
    }
  });
}, "admin");

test("an image gets a new namespace, and never replaces an application", { tag: "@soak" }, async ({ admin, namespace }) => {
  const fresh = `${namespace}-new`;
  try {
    await admin.goto("#/deploy/image");
    await field(admin, "Image").fill("localhost/hello:1");
    await field(admin, "Arguments").fill("serve");
    await field(admin, "Namespace").selectOption("A new namespace…");
    await field(admin, "Name of the new namespace").fill(fresh);
    await button(admin, "Review").click();
    await button(admin, "Deploy").click();
    await expect(admin).toHaveURL(new RegExp(`#/app/${fresh}/Deployment/hello$`));

    await admin.goto("#/deploy/image");
    await field(admin, "Image").fill("localhost/hello:2");
    await field(admin, "Namespace").selectOption(fresh);
    await button(admin, "Review").click();
    await expect(admin.getByRole("main")).toContainText(/exists/);
  } finally {
    await api("DELETE", `/api/v1/namespaces/${fresh}`);
  }
});

test("follows a Git repository", { tag: "@soak" }, async ({ admin, namespace, git }) => {
  await git.commit({ "site/page.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: page}\ndata: {city: '${site.city}'}\n" });
  await admin.goto("#/deploy/git");
  await field(admin, "Address").fill("/srv/site");
  await field(admin, "Namespace").selectOption(namespace);
  await button(admin, "Review").click();
  await expect(admin.getByRole("alert")).toContainText("Write the address as https://HOST/PATH");
  await field(admin, "Address").fill(git.url);
  await field(admin, "Directory or file").fill("site");
  await button(admin, "Add a variable").click();
  await field(admin, "Variable's name").fill("city");
  await field(admin, "Value").fill("Oslo");
  await accessible(admin);
  await button(admin, "Review").click();
  await expect(admin.getByRole("region", { name: "In the cluster" })).toContainText("page ConfigMap New");
  await button(admin, "Deploy").click();
  await expect(admin).toHaveURL(new RegExp(`#/source/${namespace}/site$`));
  await expect(async () => {
    expect((await api<ConfigMap>("GET", `/api/v1/namespaces/${namespace}/configmaps/page`)).data).toEqual({ city: "Oslo" });
  }).toPass();
});

const project = (name: string, port: number) => ({
  "compose.yaml": `name: ${name}\nservices: {web: {image: "localhost/hello:1", command: serve, restart: always,
  volumes: ["./data:/data"], ports: ["${port}:8080"]}}`,
});

async function review(page: Page, address: string) {
  await page.goto("#/deploy/git");
  await field(page, "Address").fill(address);
  await button(page, "Review").click();
}

test("one confirmation deploys Compose from Git, with just its port", { tag: "@soak" }, async ({ admin, namespace, git, request }) => {
  const fresh = `${namespace}-new`;
  await git.commit(project(fresh, 8190));
  await review(admin, git.url);
  await expect(admin.getByRole("definition")).toContainText([`${fresh} (new)`, "The role admin", "8190/tcp"]);
  await admin.getByText("web Deployment New").click();
  await accessible(admin);
  await expect(api("GET", `/api/v1/namespaces/${fresh}`)).rejects.toThrow("404");
  try {
    await button(admin, "Deploy").click();
    await expect(() => request.get(`http://${addressOf("h1")}:8190/`, { timeout: 2000 })).toPass();
    await git.commit(project(fresh, 8191));
    const cure = `sync set ${fresh}/site --allow-ports 8191/tcp`;
    await expect(rookery(`sync now ${fresh}/site`)).rejects.toThrow(cure);
    await expect(admin.getByRole("region", { name: "Revisions" })).not.toContainText("peers");
    await expect(admin.getByRole("main")).toContainText(cure);
    await expect(admin.getByRole("main")).not.toContainText("annotate");
    await button(admin, "Allow ports…").click();
    await expect(admin.getByRole("dialog").getByRole("listitem")).toHaveText(["8191/tcp"]);
    await accessible(admin);
    await admin.getByRole("dialog").getByRole("button", { name: "Allow" }).click();
    await expect(button(admin, "Allow ports…")).toBeHidden();
    expect(await rookery(`get namespace ${fresh} -o yaml`)).toContain("allow-ports: 8190/tcp,8191/tcp");
    await expect(() => request.get(`http://${addressOf("h1")}:8191/`, { timeout: 2000 })).toPass();
  } finally {
    await api("DELETE", `/api/v1/namespaces/${fresh}`);
  }
});

async function addVariable(page: Page, name: string, value: string, secret: boolean) {
  await button(page, "Add a variable").click();
  await field(page, "Variable's name").last().fill(name);
  await field(page, "Value").last().fill(value);
  await page.getByRole("checkbox", { name: "Secret" }).last().setChecked(secret);
}

test("a project without its .env is deployed from Git, and edited", { tag: "@soak" }, async ({ admin, namespace, git }) => {
  const file = (mount: string) => `name: ${namespace}\nservices: {web: {image: "localhost/busybox:1", command: sleep 999,
  init: true, restart: always, env_file: .env, volumes: ["./data:/data", "${mount}"]}}`;
  const main = admin.getByRole("main"), env = () => rookery(`exec -n ${namespace} deploy/web -- env`).catch(String);
  const again = async (change: () => Promise<unknown>) => {
    await button(admin, "Back").click();
    await change();
    await button(admin, "Review").click();
  };
  await git.commit({
    "compose.yaml": file("./config:/config"), "data/.gitkeep": "", "config/a": "1", "more/a": "1",
    "namespace.yaml": `{apiVersion: v1, kind: Namespace, metadata: {name: ${namespace}}}`,
  });
  await admin.setViewportSize({ width: 390, height: 844 });
  await review(admin, git.privateUrl);
  await expect(main).toContainText("go back and fill in Login");
  await again(() => field(admin, "Address").fill(git.url));
  await expect(main).toContainText("give its lines to the Source as variables");
  await again(() => addVariable(admin, "WORD", "pa$$word", true));
  await expect(main).toContainText("all rights for copying config into a volume.Copied only once: config");
  await again(() => git.commit({ "compose.yaml": file("./config:/config:ro") }));
  await button(admin, "Deploy").click();
  await expect.poll(env).toContain("WORD=pa$$word");

  await button(admin, "Edit").click();
  await field(admin, "Address").fill(git.privateUrl);
  await field(admin, "Password or access token").fill("token ");
  await addVariable(admin, "WORD", "hunter2", true);
  await addVariable(admin, "CITY", "Oslo", false);
  await accessible(admin);
  await button(admin, "Save and sync").click();
  await expect.poll(env, { timeout: 90_000 }).toContain("CITY=Oslo");
  expect(await env()).toContain("WORD=hunter2");
  expect(await rookery(`get -n ${namespace} sources,deployments,configmaps -o yaml`)).not.toMatch(/hunter2|warnings:/);

  await git.commit({ "compose.yaml": file("./more:/more") });
  await expect(rookery(`sync now ${namespace}/site`)).rejects.toThrow(/mount it with :ro, .* writes there$/m);
  await rookery(`sync remove --yes ${namespace}/site`);
  expect(await rookery(`get -n ${namespace} secrets`)).not.toMatch(/source-site(\.variables)? /);
});

test("a review gives a namespace's administrator no port", { tag: "@soak" }, async ({ page, namespace, git }) => {
  await git.commit(project("another", 8192));
  await signInByToken(page, await token(namespace, "admin"));
  await review(page, git.url);
  const cure = `annotate --overwrite namespace ${namespace} rookery.io/allow-ports=8192/tcp`;
  await expect(page.getByRole("alert")).toContainText(cure);
  await accessible(page);
  await rookery(cure);
  await button(page, "Back").click();
  await button(page, "Review").click();
  await button(page, "Deploy").click();
  await expect(() => api("GET", `/apis/apps/v1/namespaces/${namespace}/deployments/web`)).toPass();
});

test("a review says what needs the whole site, and deploys that", { tag: "@soak" }, async ({ admin, git, request }) => {
  await git.commit({
    ...project("reviewed", 8193),
    "chart/Chart.yaml": "{apiVersion: v2, name: reader, version: 1.0.0}",
    "chart/templates/role.yaml": "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {name: reader}",
  });
  await review(admin, git.url);
  await expect(admin.getByRole("main")).toContainText("It needs all rights for ClusterRole reader");
  await accessible(admin);
  await button(admin, "Deploy with all rights").click();
  await expect(admin).toHaveURL(/#\/source\/kube-system\/site$/);
  try {
    await expect(() => rookery("get clusterrole reader")).toPass();
    await expect(() => request.get(`http://${addressOf("h1")}:8193/`, { timeout: 2000 })).toPass();
  } finally {
    await api("DELETE", "/rookery/v1/namespaces/kube-system/sources/site");
    await rookery("delete --ignore-not-found --wait=false clusterrole/reader namespace/reviewed namespace/site");
  }
});

test("a viewer is offered no way to deploy", { tag: "@soak" }, async ({ viewer }) => {
  for (const route of ["#/deploy", "#/deploy/compose"]) {
    await viewer.goto(route);
    await expect(viewer.getByText("Your role does not allow this")).toBeVisible();
  }
});
