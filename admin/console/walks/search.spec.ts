import type { Page } from "@playwright/test";
import { accessible, asEachRole, expect, test } from "./fixtures";

/** Objects whose names all begin with that of their namespace, which no other walk has. */
const objects = (name: string) => `
apiVersion: apps/v1
kind: Deployment
metadata: { name: ${name}-web }
spec:
  replicas: 0
  selector: { matchLabels: { app: web } }
  template: { metadata: { labels: { app: web } }, spec: { containers: [{ name: web, image: "localhost/hello:1" }] } }
---
{ apiVersion: v1, kind: Service, metadata: { name: ${name}-front },
  spec: { selector: { app: web }, ports: [{ port: 8080 }] } }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: web }
spec:
  rules:
  - host: ${name}.example
    http: { paths: [{ path: /, pathType: Prefix, backend: { service: { name: ${name}-front, port: { number: 8080 } } } }] }
---
{ apiVersion: v1, kind: ConfigMap, metadata: { name: ${name}-settings } }
---
{ apiVersion: v1, kind: Secret, metadata: { name: ${name}-password }, stringData: { password: swordfish } }
---
{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: ${name}-files },
  spec: { storageClassName: "", accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } } }
`;

const dialogOf = (page: Page) => page.getByRole("dialog", { name: "Search" });
const inGroup = (page: Page, name: string) => dialogOf(page).getByRole("group", { name }).getByRole("option");

async function search(page: Page, key: string, query: string) {
  await expect(page.getByRole("button", { name: "Search everything" })).toBeVisible();
  await expect(async () => {
    if (!(await dialogOf(page).isVisible())) await page.keyboard.press(key);
    await expect(dialogOf(page)).toBeVisible({ timeout: 1000 });
  }).toPass();
  await page.keyboard.type(query);
  await expect(dialogOf(page).getByRole("status")).toHaveText(/\d+ result/);
}

asEachRole((role) => {
  test("finds everything by keyboard", { tag: "@soak" }, async ({ user, namespace, apply }) => {
    await apply(objects(namespace));
    await expect(user.getByLabel("Show namespace")).toContainText(namespace);
    await search(user, "Control+k", namespace);
    for (const [group, name] of Object.entries({
      Applications: "-web", Services: "-front", Addresses: ".example", Volumes: "-files",
      Configuration: "-password", Namespaces: "",
    })) {
      await expect(inGroup(user, group).filter({ hasText: namespace + name })).toHaveCount(1);
    }
    await expect(dialogOf(user).getByRole("alert")).toHaveCount(0);
    await accessible(user);

    await user.keyboard.type(" configuration");
    await user.keyboard.press("ArrowDown");
    await expect(dialogOf(user).getByRole("option", { selected: true })).toContainText("-settings");
    await user.keyboard.press("Enter");
    await expect(user).toHaveURL(new RegExp(`#/config/${namespace}/ConfigMap/${namespace}-settings$`));

    await search(user, "/", `https://${namespace}.example/`);
    await user.keyboard.press("Enter");
    await expect(user).toHaveURL(new RegExp(`#/app/${namespace}/Deployment/${namespace}-web$`));

    await search(user, "/", "h2");
    await expect(inGroup(user, "Machines")).toHaveCount(role === "admin" ? 1 : 0);
    await dialogOf(user).getByRole("combobox").fill("netpol");
    await expect(inGroup(user, "Kinds")).toHaveAttribute("href", "#/objects/networkpolicies.networking.k8s.io");
    await dialogOf(user).getByRole("combobox").fill("swordfish");
    await expect(dialogOf(user)).toContainText("Nothing matches");
    await user.keyboard.press("Escape");
    await expect(dialogOf(user)).toBeHidden();
  });
});

test("a viewer finds no Secret, and no page that deploys", { tag: "@soak" }, async ({ viewer, namespace, apply }) => {
  await apply(objects(namespace));
  const refused: string[] = [];
  viewer.on("response", (answer) => { if (answer.url().includes("/secrets")) refused.push(answer.url()); });
  await search(viewer, "/", namespace);
  await expect(inGroup(viewer, "Configuration")).toHaveText([/-settings/, /kube-root-ca/]);
  await dialogOf(viewer).getByRole("combobox").fill("deploy pages");
  await expect(inGroup(viewer, "Pages").filter({ hasText: "Deploy" })).toHaveCount(0);
  await dialogOf(viewer).getByRole("combobox").fill("secret kinds");
  await expect(dialogOf(viewer)).toContainText("Nothing matches");
  expect(refused).toEqual([]);
});
