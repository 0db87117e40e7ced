import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { ConfigMap, Secret } from "kubernetes-types/core/v1";
import { accessible, addressOf, api, expect, rookery, test } from "./fixtures";

const stored = <T>(resource: string) => api<T>("GET", `/api/v1/namespaces/kube-system/${resource}/rookery-alerts`);

// Alerts are one setting of the whole site. That others get nothing here is in machines.spec.ts.
test("adds, tests and removes a receiver", { tag: ["@fault", "@soak"] }, async ({ admin }) => {
  const received: string[] = [];
  let status = 200;
  const hook = createServer((request, response) => {
    void text(request).then((body) => { received.push(body); response.writeHead(status).end(); });
  });
  await once(hook.listen(0, addressOf("client")), "listening");
  const url = `http://${addressOf("client")}:${String((hook.address() as AddressInfo).port)}/private-path`;
  const button = (name: string) => admin.getByRole("button", { name, exact: true });
  const add = async () => {
    await button("Add a receiver").click();
    await button("Webhook").click();
    await admin.getByLabel("Name").last().fill("chat");
    await admin.getByLabel("URL").fill(url);
    await button("Add").click();
  };
  try {
    await admin.goto("#/alerts");
    await expect(admin.getByText("Nobody is told of problems")).toBeVisible();
    await add();
    await expect(admin.getByRole("row", { name: /^chat/ })).toBeVisible();
    expect(JSON.stringify(await stored<ConfigMap>("configmaps"))).not.toContain("private-path");

    await add();
    await expect(admin.getByRole("dialog").getByRole("alert")).toContainText("a receiver named chat already");
    await accessible(admin);
    await button("Cancel").click();
    expect(Object.keys((await stored<Secret>("secrets")).data ?? {})).toEqual(["chat-url"]);

    await button("Edit chat").click();
    await admin.getByLabel("URL").fill(`${url}/new`);
    await admin.getByLabel("Site (optional)").fill("home");
    await button("Save").click();
    await expect(admin.getByText("for the site “home”")).toBeVisible();
    await expect.poll(async () => Object.keys((await stored<Secret>("secrets")).data ?? {})).toEqual(["chat-url-2"]);

    await button("Send a test").click();
    await expect(admin.getByText("The test was delivered")).toBeVisible();
    expect(received.join()).toContain('"kind":"test"');
    status = 500;
    await button("Send a test").click();
    await expect(admin.getByRole("alert").filter({ hasText: "The test has failed" })).toContainText("500");
    await accessible(admin);

    await button("Remove chat").click();
    await button("Remove").click();
    await expect(admin.getByText("Nobody is told of problems")).toBeVisible();
    await expect.poll(async () => (await stored<Secret>("secrets")).data).toBeUndefined();
  } finally {
    hook.close().closeAllConnections();
    await rookery("-n kube-system delete configmap,secret rookery-alerts --ignore-not-found");
  }
});
