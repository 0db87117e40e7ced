import type { Page } from "@playwright/test";
import type { Deployment } from "kubernetes-types/apps/v1";
import { readFileSync } from "node:fs";
import { accessible, api, asEachRole, expect, rookery, test } from "./fixtures";

const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const step = (page: Page, name: string) => page.getByRole("listitem", { name, exact: true });
const said = (page: Page, text: string) => expect(page.getByRole("main")).toContainText(text);

async function review(page: Page, manifest: string) {
  if (page.url().endsWith("#/deploy/manifest")) await button(page, "Back").click();
  else await page.goto("#/deploy/manifest");
  const editor = page.getByRole("textbox", { name: "Manifest" });
  await editor.press("ControlOrMeta+a");
  await page.keyboard.insertText(manifest);
  await button(page, "Review").click();
}

const site = (namespace: string, password: string, fields: string, metadata = "") => `
apiVersion: v1
kind: Secret
metadata: {name: web, namespace: ${namespace}}
stringData: {password: ${password}}
--- # the application
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: ${namespace}, ${metadata}}
spec:
  paused: yes
  replicas: 0
  selector: {matchLabels: &labels {app: web}}
  template:
    metadata: {labels: *labels}
    spec:
      terminationGracePeriodSeconds: 9007199254740993
      volumes: [{name: v, secret: {secretName: web, defaultMode: 0440}}]
      containers: [{name: web, image: "localhost/hello:1", ${fields}}]
`;

asEachRole(() => {
  test("a manifest is applied as kubectl applies it, or not at all", async ({ user, namespace, apply }) => {
    const secret = `/api/v1/namespaces/${namespace}/secrets/web`;
    const deployment = `/apis/apps/v1/namespaces/${namespace}/deployments/web`;
    await apply(site(namespace, "hunter1", "workingDir: /a, env: [{name: GOES}, {name: STAYS}]"));
    await rookery(`-n ${namespace} set env deployment/web THEIRS=1`);

    await review(user, site(namespace, "hunter2", "imagePulPolicy: Never"));
    await expect(step(user, "Deployment web")).toContainText("unknown field");
    await expect(button(user, "Apply")).toHaveCount(0);
    expect(await api("GET", secret)).toMatchObject({ data: { password: btoa("hunter1") } });

    const next = site(namespace, "hunter2", "env: [{name: STAYS}]", "annotations: {rookery.io/udpate: x}");
    await review(user, next);
    await expect(step(user, "Deployment web")).toContainText('did you mean "rookery.io/update"?');
    await expect(step(user, "Deployment web").getByRole("deletion")).toHaveText([/GOES/, /workingDir/]);
    await expect(step(user, "Secret web")).toContainText("password: (hidden, new value)");
    await expect(user.getByRole("main")).not.toContainText(/hunter|aHVudGVy/);
    await accessible(user);
    await api("PATCH", secret, { stringData: { password: "theirs" } });
    await button(user, "Apply").click();
    await said(user, "Somebody has changed these objects meanwhile");
    await button(user, "Apply").click();
    await said(user, "2 changed");

    const live = await rookery(`-n ${namespace} get deployment web -o jsonpath={.spec.template.spec}`);
    expect(live).toContain('"env":[{"name":"STAYS"},{"name":"THEIRS","value":"1"}]');
    expect(live).toContain('"terminationGracePeriodSeconds":9007199254740993');
    expect(live).not.toContain("workingDir");
    // A Deployment's generation counts changes of annotations too, so kubectl's record is the same as the console's.
    const generation = async () => (await api<Deployment>("GET", deployment)).metadata?.generation;
    const before = await generation();
    await apply(next);
    expect(await generation()).toBe(before);
    await review(user, next);
    await said(user, "The cluster already matches the manifest");
  });
});

test("the sample is applied with its Namespace, and not even that if an object is invalid", { tag: "@soak" }, async ({
  admin, namespace,
}) => {
  const name = `${namespace}-new`, path = `/api/v1/namespaces/${name}`;
  const sample = readFileSync(new URL("../../../configs/samples/hello.yaml", import.meta.url), "utf8")
    .replace("{name: hello}", `{name: ${name}}`).replaceAll("namespace: hello", `namespace: ${name}`);
  await review(admin, sample.replace("replicas: 3", "replicas: -3"));
  await expect(step(admin, "Deployment hello")).toContainText("spec.replicas");
  await expect(api("GET", path)).rejects.toThrow("404");
  await review(admin, sample);
  await said(admin, "5 new");
  await button(admin, "Apply").click();
  try {
    await said(admin, "5 created");
    expect(await api("GET", `${path}/configmaps/hello`)).toMatchObject({ data: { GREETING: "Hello" } });
  } finally {
    await api("DELETE", path);
  }
});

test("a custom kind comes with its definition, is listed with its columns, and goes by its typed name", { tag: "@soak" }, async ({
  admin, namespace,
}) => {
  const group = `${namespace}.example.com`, definition = `birds.${group}`;
  await review(admin, `
{apiVersion: ${group}/v1, kind: Bird, metadata: {name: rook, namespace: ${namespace}}, spec: {colour: black}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ${definition}}
spec:
  group: ${group}
  scope: Namespaced
  names: {kind: Bird, plural: birds}
  versions:
  - name: v1
    served: true
    storage: true
    additionalPrinterColumns: [{name: Colour, type: string, jsonPath: .spec.colour}]
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
`);
  await expect(step(admin, "Bird rook")).toContainText("Its dry run follows");
  await button(admin, "Apply").click();
  await said(admin, "2 created");
  await admin.getByRole("link", { name: "rook", exact: true }).click();
  await admin.getByRole("link", { name: "Bird" }).click();
  await expect(admin.getByRole("row", { name: /rook/ })).toContainText("black");

  await admin.goto(`#/object/-/customresourcedefinitions.apiextensions.k8s.io/${definition}`);
  await button(admin, "Delete").click();
  const dialog = admin.getByRole("dialog");
  await expect(dialog.getByRole("button", { name: "Delete" })).toBeDisabled();
  await dialog.getByRole("textbox").fill(definition);
  await dialog.getByRole("button", { name: "Delete" }).click();
  await expect(() => expect(api("GET", `/apis/${group}/v1/birds`)).rejects.toThrow("404")).toPass();
});
