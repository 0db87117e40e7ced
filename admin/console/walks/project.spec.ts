// Compose projects: deploying one, editing its files, and its verbs.
import type { Page } from "@playwright/test";
import type { DeploymentList } from "kubernetes-types/apps/v1";
import type { PersistentVolumeClaimList } from "kubernetes-types/core/v1";
import { accessible, api, asEachRole, expect, rookery, test } from "./fixtures";
import { registry, withImage } from "./harness/registry";

const field = (page: Page, label: string) => page.getByLabel(label, { exact: true });
const button = (page: Page, name: string) => page.getByRole("main").getByRole("button", { name, exact: true });

const service = (name: string, more = "") =>
  `  ${name}:\n    image: localhost/hello:\${TAG:-1}\n    command: serve\n    restart: always\n    stop_grace_period: 1s\n${more}`;
const web = service("web", "    environment: [PASSWORD]\n    volumes: [pages:/www, ./site.conf:/site.conf:ro]\n");
const fileOf = (...services: string[]) => `volumes: {pages: {}}\nservices:\n${services.join("")}`;

const deployments = async (namespace: string) => (await api<DeploymentList>("GET", `/apis/apps/v1/namespaces/${namespace}/deployments`))
  .items.map(({ metadata, spec }) => `${metadata?.name ?? ""} ${spec?.replicas ?? 0}`);

async function act(page: Page, verb: string) {
  await button(page, "More actions").click();
  await page.getByRole("menuitem", { name: verb }).click();
}

asEachRole((role) => {
  test("deploys, edits, stops, starts, takes down and deletes a project", async ({ user, namespace }) => {
    test.slow();
    await user.goto("#/deploy/compose");
    await field(user, "Namespace").selectOption(namespace);
    await field(user, "Text of compose.yaml").fill(fileOf(web, service("cache")));
    await button(user, "Review").click();
    await expect(user.getByRole("alert")).toContainText("site.conf is not among the files");
    await user.locator("input[type=file]").setInputFiles([
      { name: "site.conf", mimeType: "text/plain", buffer: Buffer.from("on") },
      { name: ".env", mimeType: "text/plain", buffer: Buffer.from("PASSWORD=sesame\n") },
    ]);
    await expect(button(user, "site.conf")).toBeVisible();
    if (role === "admin") await accessible(user);
    await button(user, "Review").click();
    await expect(user.getByRole("region", { name: "In the cluster" })).toContainText("cache service New");
    expect(await deployments(namespace)).toEqual([]);
    await button(user, "Deploy").click();
    await expect(user.getByText(`The project ${namespace} is up.`)).toBeVisible({ timeout: 60_000 });
    await expect(user.getByRole("table", { name: "Volumes" })).toContainText("pages");
    if (role === "admin") await accessible(user);

    await user.goto("#/apps");
    const listed = user.getByRole("table", { name: "Applications" }).getByRole("row", { name: `${namespace} / web` });
    await expect(listed).toContainText("1 of 1");
    if (role === "admin") await accessible(user);
    await listed.getByRole("link", { name: namespace, exact: true }).click();

    await user.getByRole("link", { name: "Edit" }).click();
    await expect(field(user, "Text of compose.yaml")).toContainText("cache:");
    await expect(user.getByRole("main")).not.toContainText("sesame");
    await field(user, "Text of compose.yaml").fill(fileOf(web));
    await button(user, "Review").click();
    await expect(user.getByText("This removes cache")).toBeVisible();
    await expect(user.getByRole("group", { name: "Difference of compose.yaml" }).locator("del").first()).toContainText("cache:");
    if (role === "admin") await accessible(user);
    await button(user, "Apply").click();
    await expect.poll(() => deployments(namespace)).toEqual(["web 1"]);

    await act(user, "Stop");
    await user.getByRole("dialog").getByRole("button", { name: "Stop" }).click();
    await expect(user.getByText(`The project ${namespace} is stopped.`)).toBeVisible({ timeout: 60_000 });
    await expect(button(user, "Restart")).toBeHidden();
    await button(user, "Start").click();
    await expect(button(user, "Restart")).toBeVisible({ timeout: 60_000 });
    await expect(button(user, "Start")).toBeHidden({ timeout: 60_000 });

    await act(user, "Take down");
    await user.getByRole("dialog").getByRole("button", { name: "Take down" }).click();
    await expect(user.getByText(`The project ${namespace} is down.`)).toBeVisible({ timeout: 60_000 });
    await user.goto("#/apps");
    await user.getByRole("table", { name: "Projects that are down" }).getByRole("link", { name: namespace, exact: true }).click();

    await act(user, "Delete");
    await expect(user.getByRole("dialog")).toContainText("Its volumes are deleted too: pages");
    await expect(user.getByRole("button", { name: "Delete the project" })).toBeDisabled();
    if (role === "admin") await accessible(user);
    await user.getByLabel(/to confirm/).fill(namespace);
    await user.getByRole("button", { name: "Delete the project" }).click();
    await expect(user).toHaveURL(/#\/apps$/, { timeout: 60_000 });
    expect(await deployments(namespace)).toEqual([]);
    expect((await api<PersistentVolumeClaimList>("GET", `/api/v1/namespaces/${namespace}/persistentvolumeclaims`)).items).toEqual([]);
  });
}, "admin");

test("the command's project is edited by two at once, and a closed tab loses nothing", { tag: "@soak" }, async ({
  admin, viewer, namespace,
}) => {
  test.slow();
  const up = (text: string) => api("POST", `/rookery/v1/namespaces/${namespace}/compose/up`, { files: [{ name: "compose.yaml", text }] });
  await rookery(["compose", "-p", namespace, "-f", "-", "up", "-d"], fileOf(service("web")));
  await viewer.goto(`#/project/${namespace}/${namespace}`);
  await expect(viewer.getByRole("table", { name: "Services" })).toContainText("web");
  await expect(viewer.getByRole("main").getByRole("button")).toHaveCount(0);
  await expect(viewer.getByRole("link", { name: /Compose file|Edit/ })).toHaveCount(0);

  await admin.goto(`#/project/${namespace}/${namespace}/files`);
  await expect(admin.getByText("The cluster does not have this project's files")).toBeVisible();
  await field(admin, "Text of compose.yaml").fill(fileOf(service("web"), service("mine")));
  await up(fileOf(service("web"), service("theirs")));
  await button(admin, "Review").click();
  await expect(admin.getByRole("alert")).toContainText("somebody has changed the project's files");
  await button(admin, "Keep mine").click();
  await button(admin, "Review").click();
  await expect(admin.getByText("This removes theirs")).toBeVisible();
  await button(admin, "Apply").click();
  await expect.poll(() => deployments(namespace)).not.toContain("theirs 1");
  await admin.close();
  await expect.poll(() => deployments(namespace)).toEqual(["mine 1", "web 1"]);
});

test("a Source's project can only be restarted and synced", { tag: "@soak" }, async ({ admin, namespace, git }) => {
  test.slow();
  const routes = `/rookery/v1/namespaces/${namespace}`;
  await git.commit({ "compose.yaml": `name: ${namespace}\n${fileOf(service("web"))}` });
  await api("POST", `${routes}/sources`, { name: "site", spec: { git: { url: git.url } } });
  await admin.goto(`#/project/${namespace}/${namespace}/files`);
  await expect(admin.getByText(`It follows the Source ${namespace}/site`)).toBeVisible({ timeout: 60_000 });
  await expect(admin.getByRole("main").getByRole("button")).toHaveText(["Restart", "Sync now", "Restart"]);
  await expect(api("POST", `${routes}/compose/down`, {})).rejects.toThrow("would take the change back");
  await button(admin, "Restart").click();
  await admin.getByRole("dialog").getByRole("button", { name: "Restart" }).click();
  await expect(admin.getByText(`The project ${namespace} is restarted.`)).toBeVisible({ timeout: 60_000 });
  await git.commit({ "compose.yaml": `name: ${namespace}\n${fileOf(service("next"))}` });
  await button(admin, "Sync now").click();
  await expect(admin.getByRole("dialog")).toContainText("once a day");
  await admin.getByRole("dialog").getByRole("button", { name: "Sync now" }).click();
  await expect.poll(() => deployments(namespace)).toEqual(["next 1"]);
});

test("pulls and updates a project, and says what has changed", { tag: "@soak" }, async ({ admin, namespace }) => {
  test.slow();
  const tag = `${namespace}:1`, main = admin.getByRole("main");
  const text = fileOf(service("web").replace(/localhost.*/, `${registry()}/${tag}`), service("cache"));
  const update = async () => {
    await button(admin, "Pull and update").click();
    await admin.getByRole("dialog").getByRole("button", { name: "Pull and update" }).click();
  };
  await withImage(tag, `${namespace}-old`, async () => {
    await api("POST", `/rookery/v1/namespaces/${namespace}/compose/up`, { files: [{ name: "compose.yaml", text }] });
    await admin.goto(`#/project/${namespace}/${namespace}`);
    await update();
    await expect(main).toContainText("Nothing has changed");
  });
  await update();
  await expect(main).toContainText("It was not updated");
  await accessible(admin);
  await withImage(tag, `${namespace}-new`, async () => {
    await update();
    await expect(main).toContainText("web has a new image");
  });
  await accessible(admin);
  const { items } = await api<DeploymentList>("GET", `/apis/apps/v1/namespaces/${namespace}/deployments`);
  expect(items.map(({ metadata }) => metadata?.annotations?.["deployment.kubernetes.io/revision"])).toEqual(["1", "2"]);
});
