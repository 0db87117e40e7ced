import type { Page } from "@playwright/test";
import type { ConfigMap, ServiceAccountList } from "kubernetes-types/core/v1";
import { accessible, api, expect, rookery, signInByToken, test, token } from "./fixtures";

const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const files = (price: string) =>
  ({ "prices.yaml": `{apiVersion: v1, kind: ConfigMap, metadata: {name: prices}, data: {bread: "${price}"}}` });
const price = async (namespace: string) =>
  (await api<ConfigMap>("GET", `/api/v1/namespaces/${namespace}/configmaps/prices`)).data?.bread;
const follow = (namespace: string, url: string) =>
  rookery(`sync add shop ${url} -n ${namespace} --interval 1h --min-ready 0s`);

async function confirm(page: Page, action: string) {
  await button(page, `${action}…`).click();
  await page.getByRole("dialog").getByRole("button", { name: action, exact: true }).click();
  await expect(page.getByRole("dialog")).toHaveCount(0);
}

// Only the role admin may change the Sources of a namespace.
for (const who of ["the site's", "a namespace's"]) {
  test(`${who} administrator syncs, undoes, holds and removes a source`, { tag: "@soak" }, async ({
    admin, newPage, namespace, git,
  }) => {
    await git.commit(files("1"), "Open the shop");
    await follow(namespace, git.url);
    let page = admin;
    if (who === "a namespace's") await signInByToken((page = await newPage()), await token(namespace, "admin"));
    await page.goto("#/sources");
    const row = page.getByRole("row").filter({ hasText: namespace });
    await expect(row).toContainText("Up to date");
    await accessible(page);
    await row.getByRole("link", { name: "shop" }).click();

    await git.commit(files("2"), "Raise <b>prices</b>");
    await expect(page.getByRole("heading", { name: "shop" })).toBeVisible();
    await button(page, "Sync now").click();
    const revisions = page.getByRole("region", { name: "Revisions" }).getByRole("listitem");
    await expect(revisions).toContainText(["Raise <b>prices</b>Current", "Open the shopPrevious"]);
    await accessible(page);

    await button(page, "Undo…").click();
    await expect(page.getByRole("dialog")).toContainText("The site goes back from");
    await accessible(page);
    await button(page, "Undo").click();
    await expect(revisions).toContainText(["Undone", "Open the shopCurrent"]);
    expect(await price(namespace)).toBe("1");
    await confirm(page, "Try again");
    await expect(revisions.first()).toContainText("Raise <b>prices</b>Current");

    await button(page, "Hold…").click();
    await page.getByLabel("Reason").fill("stocktaking");
    await button(page, "Hold").click();
    await git.commit(files("3"));
    await button(page, "Sync now").click();
    await expect(page.getByRole("main")).toContainText("waits for the end of the hold: stocktaking");
    expect(await price(namespace)).toBe("2");
    const elsewhen = `${String((new Date().getUTCHours() + 12) % 24).padStart(2, "0")}:`;
    const path = `/apis/delivery.rookery.io/v1/namespaces/${namespace}/sources/shop`;
    await api("PATCH", path, { spec: { window: `${elsewhen}00-${elsewhen}30` } });
    await confirm(page, "Resume");
    await confirm(page, "Apply now");
    await expect.poll(() => price(namespace)).toBe("3");

    await button(page, "Edit").click();
    await page.getByLabel("Directory or file").fill("prices.yaml");
    await accessible(page);
    await button(page, "Save and sync").click();
    await expect(page.getByRole("dialog")).toBeHidden();
    await expect(page.getByRole("region", { name: "Settings" })).toContainText("prices.yaml");

    await page.getByRole("link", { name: /^Objects/ }).click();
    await expect(page.getByRole("link", { name: "prices" })).toBeVisible();
    await button(page, "Actions for shop").click();
    await page.getByRole("menuitem", { name: "Remove…" }).click();
    await page.getByLabel("Type shop to confirm").fill("shop");
    await button(page, "Remove").click();
    await expect(page.getByText("The source shop is removed")).toBeVisible();
    const accounts = await api<ServiceAccountList>("GET", `/api/v1/namespaces/${namespace}/serviceaccounts`);
    expect(accounts.items.map((account) => account.metadata?.name)).not.toContain("source-shop");
    expect(await price(namespace)).toBe("3");
  });
}

test("a member and a viewer see why a source fails, and are offered no change", { tag: "@soak" }, async ({
  member, viewer, namespace, git,
}) => {
  await git.commit(files("1"));
  await follow(namespace, git.url);
  await git.commit({ "prices.yaml": "kind: [" });
  await expect(rookery(`sync now ${namespace}/shop`)).rejects.toThrow("cannot render");
  for (const page of [member, viewer]) {
    await page.goto(`#/source/${namespace}/shop`);
    await expect(page.getByRole("alert")).toContainText("cannot render");
    await expect(page.getByRole("main").getByRole("button")).toHaveCount(0);
  }
  await accessible(member);
});

test("an undo asks for the source's name if fewer replicas would delete volumes", { tag: "@soak" }, async ({
  admin, namespace, git,
}) => {
  const database = `{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {
    selector: {matchLabels: {app: db}}, persistentVolumeClaimRetentionPolicy: {whenScaled: Delete},
    volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}}],
    template: {metadata: {labels: {app: db}}, spec: {terminationGracePeriodSeconds: 1,
      containers: [{name: db, image: "localhost/busybox:1", command: [sleep, infinity]}]}}}}`;
  await git.commit({ ...files("1"), "db.yaml": database });
  await follow(namespace, git.url);
  await admin.goto(`#/source/${namespace}/shop`);
  const revisions = admin.getByRole("region", { name: "Revisions" }).getByRole("listitem");
  await expect(revisions).toContainText(["Current"]);
  await git.commit({ ...files("2"), "db.yaml": database });
  await button(admin, "Sync now").click();
  await expect(revisions).toContainText(["Current", "Previous"]);
  await button(admin, "Undo…").click();
  await expect(admin.getByRole("dialog")).toContainText("The site goes back from");
  await expect(admin.getByRole("dialog")).toContainText("The claim retention policy of db");
  await expect(button(admin, "Undo")).toBeDisabled();
  await admin.getByLabel("Type shop to confirm").fill("shop");
  await expect(button(admin, "Undo")).toBeEnabled();
});

test("an undone revision leads to the application that crashed", { tag: "@soak" }, async ({ admin, namespace, git }) => {
  const web = (verb: string) => ({
    "web.yaml": `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: c, image: "localhost/hello:1", args: [${verb}]}]}}}}`,
  });
  await git.commit(web("serve"));
  await follow(namespace, git.url);
  await admin.goto(`#/source/${namespace}/shop`);
  await expect(admin.getByRole("main")).toContainText("Up to date");
  await git.commit(web("no-such-verb"));
  await button(admin, "Sync now").click();
  await expect(admin.getByRole("main")).toContainText("was undone", { timeout: 120_000 });
  await expect(admin.getByRole("link", { name: "Show crashes" })).toHaveAttribute("href", `#/app/${namespace}/Deployment/web`);
});
