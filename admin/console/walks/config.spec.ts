import type { Page } from "@playwright/test";
import { accessible, api, asEachRole, expect, test } from "./fixtures";

interface Config { type?: string; data?: Record<string, string>; binaryData?: Record<string, string> }

const base64 = (text: string) => Buffer.from(text).toString("base64");
const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const key = (page: Page, name: string) => page.getByRole("listitem", { name, exact: true });

const site = `
apiVersion: v1
kind: Secret
metadata: {name: database}
data: {password: ${base64("hunter2")}, user: ${base64("shop")}, keystore: /wCAAQ==}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {greeting: <b>hello</b>}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  suspend: true
  schedule: "@daily"
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: a, envFrom: [{secretRef: {name: database}}]}]}}}}
`;

asEachRole(() => {
  test("a Secret is listed without its values, revealed, edited and deleted", async ({ user, namespace, apply }) => {
    await apply(site);
    const path = `/api/v1/namespaces/${namespace}/secrets/database`;
    const listed = user.waitForResponse((answer) => answer.url().includes(`/namespaces/${namespace}/secrets?`));
    await user.goto("#/config");
    expect(await (await listed).text()).not.toContain(base64("hunter2"));
    await user.getByLabel("Filter by name").fill(`${namespace} database`);
    await expect(user.getByRole("row", { name: /database/ })).toContainText("report");
    await accessible(user);

    await user.getByRole("link", { name: "database" }).click();
    await expect(user.getByRole("region", { name: "Used by" })).toContainText("all keys as variables");
    await expect(user.getByRole("main")).not.toContainText("hunter2");
    await user.evaluate(() => { // a walk cannot read the clipboard
      navigator.clipboard.writeText = (text) => Promise.resolve(sessionStorage.setItem("copied", text));
    });
    await button(user, "Copy password").click();
    expect(await user.evaluate(() => sessionStorage.getItem("copied"))).toBe("hunter2");
    await button(user, "Reveal password").click();
    await expect(key(user, "password")).toContainText("hunter2");

    await button(user, "Edit").click();
    const value = key(user, "password").getByRole("textbox", { name: "Value" });
    await value.fill("hunter3 é");
    await button(user, "Remove user").click();
    await api("PATCH", path, { stringData: { theirs: "kept" } });
    await accessible(user);
    await button(user, "Review changes").click();
    const dialog = user.getByRole("dialog");
    await expect(dialog).toContainText("password: (hidden, new value)");
    await expect(dialog).toContainText("only after a restart: report");
    await expect(dialog).not.toContainText(/hunter|aHVudGVy/);
    await button(user, "Save").click();
    await expect(dialog).toBeHidden();
    expect((await api<Config>("GET", path)).data).toEqual({
      password: base64("hunter3 é"), keystore: "/wCAAQ==", theirs: base64("kept"),
    });

    await user.getByRole("link", { name: "YAML" }).click();
    await expect(user.getByRole("textbox", { name: "YAML" })).toContainText("password: (hidden)");
    await button(user, "Delete").click();
    await expect(dialog).toContainText("It is in use");
    await expect(dialog.getByRole("button", { name: "Delete" })).toBeDisabled();
    await dialog.getByRole("textbox").fill("database");
    await dialog.getByRole("button", { name: "Delete" }).click();
    await expect(user).toHaveURL(/#\/config$/);
    await expect(api("GET", path)).rejects.toThrow("404");
  });

  test("a ConfigMap and a registry login are created", { tag: "@soak" }, async ({ user, namespace }) => {
    await user.goto("#/config/-/ConfigMap");
    await user.getByLabel("Name", { exact: true }).fill("settings");
    await user.getByRole("main").getByLabel("Namespace").selectOption(namespace);
    await user.getByRole("textbox", { name: "Value" }).fill("yes");
    await button(user, "Create").click();
    await expect(user.getByRole("alert")).toContainText("A value has no key");
    await user.getByRole("textbox", { name: "Key" }).fill("open");
    await user.locator("input[type=file][multiple]").setInputFiles({
      name: "my logo.png", mimeType: "image/png", buffer: Buffer.from([0x89, 0, 0xff]),
    });
    await expect(key(user, "my_logo.png")).toContainText("binary, 3 B");
    await accessible(user);
    await button(user, "Create").click();
    await expect(button(user, "Reveal open")).toBeVisible();
    expect(await api<Config>("GET", `/api/v1/namespaces/${namespace}/configmaps/settings`))
      .toMatchObject({ data: { open: "yes" }, binaryData: { "my_logo.png": "iQD/" } });

    await user.goto("#/config/-/Secret");
    await user.getByLabel("Name", { exact: true }).fill("pull");
    await user.getByRole("main").getByLabel("Namespace").selectOption(namespace);
    await button(user, "Registry login").click();
    for (const [name, value] of Object.entries({ Registry: "registry.test", User: "me", "Password or token": "pw" })) {
      await user.getByLabel(name, { exact: true }).fill(value);
    }
    await button(user, "Create").click();
    await button(user, "Reveal all").click();
    await expect(key(user, ".dockerconfigjson")).toContainText(`"auth":"${base64("me:pw")}"`);
  });
});

test("a viewer sees no Secrets, and is offered no change", async ({ viewer, apply }) => {
  await apply(site);
  await viewer.goto("#/config");
  await expect(viewer.getByRole("link", { name: "settings" })).toBeVisible();
  await expect(viewer.getByRole("link", { name: /database|New/ })).toHaveCount(0);
  await viewer.getByRole("link", { name: "settings" }).click();
  await button(viewer, "Reveal greeting").click();
  await expect(key(viewer, "greeting")).toContainText("<b>hello</b>");
  await expect(viewer.getByRole("button", { name: /Edit|Delete/ })).toHaveCount(0);
});
