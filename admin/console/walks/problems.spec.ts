// Problems, as the peers find them, and their cures.
import type { Locator, Page } from "@playwright/test";
import { accessible, api, asEachRole, expect, noRetry, rookery, test } from "./fixtures";

/** A problem is there with the next look of the peers, after its cause has shown. */
const found = { timeout: 90_000 };

const problemOf = (page: Page, object: string) =>
  page.getByRole("listitem").filter({ has: page.getByRole("link", { name: object, exact: true }) });

const pod = (script: string, more = "", mounts = "") => `{terminationGracePeriodSeconds: 1, ${more}
  containers: [{name: main, image: "localhost/busybox:1", ${mounts} command: [sh, -c, "${script}"]}]}`;

const failingJob = `---
{apiVersion: batch/v1, kind: Job, metadata: {name: import},
  spec: {backoffLimit: 0, template: {spec: ${pod("exit 3", "restartPolicy: Never,")}}}}`;

const deployment = (name: string, spec: string, annotations = "", more = "") => `---
{apiVersion: apps/v1, kind: Deployment,
  metadata: {name: ${name}, annotations: {${annotations}}},
  spec: {${more} selector: {matchLabels: {app: ${name}}}, template: {metadata: {labels: {app: ${name}}}, spec: ${spec}}}}`;

const canary = (script: string) => deployment("web", pod(script), "rookery.io/update: canary 50%");

const database = (script: string) => deployment("db", pod(script,
  "volumes: [{name: data, persistentVolumeClaim: {claimName: data}}],", "volumeMounts: [{name: data, mountPath: /data}],",
), "", "strategy: {type: Recreate},");

const claim = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
  spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}}`;

async function press(page: Page, problem: Locator, button: string, action: string) {
  await problem.getByRole("button", { name: button }).click(found);
  await expect(page.getByRole("dialog")).toBeVisible();
  await accessible(page);
  await page.getByRole("dialog").getByRole("button", { name: action, exact: true }).click();
  await expect(page.getByRole("dialog")).toBeHidden();
}

asEachRole(() => {
  test("a failed Job is there once, links to its page, and is deleted by its cure", async ({ user, namespace, apply }) => {
    await apply(failingJob);
    await user.goto("#/problems");
    const problem = problemOf(user, `Job ${namespace}/import`);
    await expect(problem).toContainText("exit code 3", found);
    await expect(problem.getByRole("link").first()).toHaveAttribute("href", `#/app/${namespace}/Job/import`);
    await expect(problem.getByRole("link", { name: "Show logs" })).toHaveAttribute("href", `#/app/${namespace}/Job/import/logs`);
    await accessible(user);
    await press(user, problem, "Delete the Job", "Delete");
    await expect(problem).toBeHidden(found);
    expect(await api("GET", `/apis/batch/v1/namespaces/${namespace}/jobs`)).toMatchObject({ items: [] });
  });

  test("a version that was taken back is tried again", { tag: "@soak" }, async ({ user, namespace, apply }) => {
    const route = `/rookery/v1/namespaces/${namespace}/deployments/web`;
    const state = async () => (await api<{ attempt?: { state: string } }>("GET", `${route}/update`)).attempt?.state;
    await apply(canary("sleep 1000"));
    await rookery(`-n ${namespace} rollout status web`);
    await apply(canary("sleep 2000"));
    await expect.poll(state, found).toMatch(/waiting|running/);
    await api("POST", `${route}/abort`);
    await user.goto("#/problems");
    await press(user, problemOf(user, `Deployment ${namespace}/web`), "Try the update again", "Try again");
    await expect.poll(state, found).toMatch(/waiting|running/);
  });

  test("an update that has ruined its data is undone with it", { tag: "@soak" }, async ({ user, namespace, apply }) => {
    noRetry();
    const rows = () => rookery(`-n ${namespace} exec deployment/db -- cat /data/rows`).catch(String);
    await apply(`---\n${claim}\n${database("[ -e /data/rows ] || echo good >/data/rows; sleep 1000")}`);
    await rookery(`-n ${namespace} rollout status db`);
    await apply(database("echo ruined >/data/rows; exit 1"));
    await user.goto("#/problems");
    const problem = problemOf(user, `Deployment ${namespace}/db`).filter({ hasText: "code 1" });
    await problem.getByRole("button", { name: "Undo the update" }).click(found);
    const dialog = user.getByRole("dialog"), confirm = dialog.getByRole("button", { name: "Undo with data" });
    await expect(dialog).toContainText("db goes back to revision 1");
    await dialog.getByText(/^What changes/).click();
    await expect(dialog).toContainText("echo ruined");
    await dialog.getByLabel("Take the data back too").check();
    await expect(dialog).toContainText("Volume data loses all that was written since");
    await expect(confirm).toBeDisabled();
    await accessible(user);
    await dialog.getByLabel("Type db to confirm").fill("db");
    await confirm.click();
    await expect(user.getByText("db is back with its earlier data.")).toBeVisible(found);
    await expect.poll(rows, { ...found, intervals: [1000] }).toMatch(/^good/);
  });
});

test("a viewer sees the problems of its namespace alone, and no cure", { tag: "@soak" }, async ({
  viewer, namespace, apply,
}) => {
  await apply(failingJob);
  await viewer.goto("#/problems");
  const problem = problemOf(viewer, `Job ${namespace}/import`);
  await expect(problem).toContainText("has failed", found);
  await expect(viewer.locator(".problem")).toHaveCount(1);
  await expect(problem.getByRole("button")).toHaveCount(0);
});

test("the hold of a Source ends by its cure, which the role edit is not offered", { tag: "@soak" }, async ({
  admin, member, namespace, git,
}) => {
  await git.commit({ "prices.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: prices}}" });
  await rookery(`sync add shop ${git.url} -n ${namespace} --interval 1h --min-ready 0s`);
  await api("PATCH", `/apis/delivery.rookery.io/v1/namespaces/${namespace}/sources/shop`, { spec: { hold: "stocktaking" } });
  const hold = (page: Page) => problemOf(page, `Source ${namespace}/shop`).filter({ hasText: "stocktaking" });
  for (const page of [member, admin]) {
    await page.goto("#/problems");
    await expect(hold(page)).toBeVisible(found);
  }
  await expect(hold(member).getByRole("button")).toHaveCount(0);
  await press(admin, hold(admin), "End the hold", "Resume");
  await expect(hold(admin)).toBeHidden(found);
});

test("a cordoned machine is uncordoned by its cure", { tag: ["@fault", "@soak"] }, async ({ admin }) => {
  const cordon = (unschedulable: boolean) => api("PATCH", "/api/v1/nodes/h3", { spec: { unschedulable } });
  await cordon(true);
  try {
    await admin.goto("#/problems");
    const remark = problemOf(admin, "Machine h3").filter({ hasText: "is cordoned" });
    await remark.getByRole("button", { name: "Uncordon" }).click(found);
    await expect(remark).toBeHidden(found);
  } finally {
    await cordon(false);
  }
});
