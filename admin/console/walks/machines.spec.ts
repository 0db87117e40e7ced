import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Page } from "@playwright/test";
import type { Node, PodList } from "kubernetes-types/core/v1";
import { accessible, api, exec, expect, noRetry, rookery, test } from "./fixtures";

const button = (page: Page, name: string | RegExp) => page.getByRole("button", { name, exact: true });
const cordon = (name: string, unschedulable: boolean) => api("PATCH", `/api/v1/nodes/${name}`, { spec: { unschedulable } });
const isCordoned = async (name: string) => (await api<Node>("GET", `/api/v1/nodes/${name}`)).spec?.unschedulable ?? false;

/** The machines of the pods that are Ready. */
async function homes(namespace: string): Promise<string[]> {
  const { items } = await api<PodList>("GET", `/api/v1/namespaces/${namespace}/pods`);
  return items.filter((pod) => !pod.metadata?.deletionTimestamp && pod.status?.containerStatuses?.[0]?.ready)
    .map((pod) => pod.spec?.nodeName ?? "").sort();
}

/** Has the pods of manifests start on h3, to which nothing ties them. */
async function startOnH3(namespace: string, pods: number, apply: () => Promise<unknown>) {
  try {
    for (const name of ["h1", "h2"]) await cordon(name, true);
    await apply();
    await expect.poll(() => homes(namespace), { timeout: 120_000 }).toEqual(Array<string>(pods).fill("h3"));
  } finally {
    for (const name of ["h1", "h2"]) await cordon(name, false);
  }
}

const deployment = (name: string, replicas: number, volume: string) => `
apiVersion: apps/v1
kind: Deployment
metadata: {name: ${name}}
spec:
  replicas: ${replicas}
  selector: {matchLabels: {app: ${name}}}
  template:
    metadata: {labels: {app: ${name}}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: localhost/busybox:1, command: [sleep, "9999"], volumeMounts: [{name: data, mountPath: /data}]}]
      volumes: [{name: data, ${volume}}]
---`;

const claim = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: notes}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---`;

const budget = `
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}`;

test("shows the machines, and one of them", async ({ admin }) => {
  await admin.goto("#/peers"); // the address of earlier versions
  await expect(admin.getByRole("row", { name: /^h2 10\.77\.0\.2/ })).toContainText("Ready");
  await accessible(admin);
  await admin.getByRole("link", { name: "h2", exact: true }).click();
  await expect(admin.getByRole("region", { name: "About" })).toContainText("podman");
  await expect(admin.getByRole("meter", { name: "Memory requested" })).toBeVisible();
  await accessible(admin);
  await button(admin, "Actions for h2").click();
  await admin.getByRole("menuitem", { name: "Remove…" }).click();
  await expect(admin.getByRole("dialog", { name: "h2 is still running" })).toBeVisible();
  await expect(button(admin, "Remove")).toHaveCount(0);
  await accessible(admin);
});

test("offers a user of one namespace nothing", { tag: "@soak" }, async ({ member }) => {
  await expect(member.getByRole("link", { name: "Applications" }).first()).toBeVisible();
  await expect(member.getByRole("navigation", { name: "Pages", exact: true })).not.toContainText(/Machines|Alerts/);
  for (const route of ["#/machines", "#/machine/h1", "#/machines/rebalance", "#/alerts"]) {
    await member.goto(route);
    await expect(member.getByText("Your role does not allow this")).toBeVisible();
    await expect(member.getByRole("main").getByRole("button")).toHaveCount(0);
  }
});

test("drains a machine with a budget and a volume, while no tab is open", { tag: "@fault" }, async ({ admin, namespace, apply }) => {
  noRetry();
  const notes = deployment("notes", 1, "persistentVolumeClaim: {claimName: notes}");
  await startOnH3(namespace, 2, () => apply(claim + notes + deployment("web", 1, "emptyDir: {}") + budget));
  await rookery(["-n", namespace, "exec", "deploy/notes", "--", "sh", "-c", "echo kept >/data/note"]);
  try {
    await admin.goto("#/machine/h3");
    await button(admin, "Cordon").click();
    await expect(admin.getByText("Cordoned", { exact: true })).toBeVisible();
    expect(await isCordoned("h3")).toBe(true);

    await button(admin, "Drain…").click();
    const dialog = admin.getByRole("dialog");
    await expect(dialog.getByRole("listitem").filter({ hasText: `${namespace}/web` }))
      .toContainText(/emptyDir.*PodDisruptionBudget web/);
    await expect(dialog.getByRole("list", { name: "Volumes" })).toContainText(`${namespace}/notesMoves`);
    await expect(button(admin, "Drain")).toBeDisabled();
    await accessible(admin);
    await dialog.getByRole("textbox").fill("h3");
    await button(admin, "Drain").click();
    await expect(admin.getByRole("region", { name: "Drain" }))
      .toContainText("The disruption budget web needs 1 healthy pods");
    await accessible(admin);

    const place = admin.url();
    await admin.goto("about:blank");
    await api("DELETE", `/apis/policy/v1/namespaces/${namespace}/poddisruptionbudgets/web`);
    const elsewhere = expect.stringMatching(/h[12]/);
    await expect.poll(() => homes(namespace), { timeout: 120_000 }).toEqual([elsewhere, elsewhere]);
    await admin.goto(place);
    await expect(admin.getByText("h3 is drained")).toBeVisible({ timeout: 120_000 });
    expect(await rookery(`-n ${namespace} exec deploy/notes -- cat /data/note`)).toBe("kept\n");

    await button(admin, "Uncordon").click();
    await expect(admin.getByRole("region", { name: "Drain" })).toHaveCount(0);
    expect(await isCordoned("h3")).toBe(false);
  } finally {
    await cordon("h3", false);
  }
});

test("rebalances by the plan that it shows", { tag: "@fault" }, async ({ admin, namespace, apply }) => {
  await startOnH3(namespace, 3, () => apply(deployment("web", 3, "configMap: {name: kube-root-ca.crt}")));
  await admin.goto("#/machines");
  await admin.getByRole("link", { name: "Rebalance" }).click();
  await expect(admin.getByRole("table", { name: "Plan" }).getByRole("row").filter({ hasText: namespace })).toHaveCount(2);
  await accessible(admin);
  await button(admin, /^Move \d+ pods…$/).click();
  await button(admin, "Move").click();
  const moved = admin.getByRole("region", { name: "The last rebalancing" }).getByRole("row").filter({ hasText: namespace });
  await expect(moved).toContainText(["Moved", "Moved"], { timeout: 120_000 });
  expect(await homes(namespace)).toEqual(["h1", "h2", "h3"]);
  await accessible(admin);
});

// The lab's client has no Podman, so it joins as a witness.
test("adds a machine by the line, and removes it", { tag: ["@fault", "@soak"] }, async ({ admin }) => {
  const dir = await mkdtemp(join(tmpdir(), "rookery-walk-")), config = join(dir, "rookery.yaml");
  await writeFile(config, JSON.stringify({ "name": "nas", "data-dir": join(dir, "data") }));
  const type = (line: string) => exec("client", ["env", `ROOKERY_CONFIG=${config}`, "sh", "-c", line]);
  await admin.goto("#/machines");
  await button(admin, "Add a machine").click();
  await admin.getByLabel("As a witness").check();
  await button(admin, "Create the line").click();
  const line = await admin.getByRole("dialog").locator("pre").innerText();
  await accessible(admin);
  await type(line);
  try {
    await expect(admin.getByText("nas has joined")).toBeVisible();
    await button(admin, "Revoke the token").click();
    await expect(admin.getByText(/The token \w+ is revoked/)).toBeVisible();
    await button(admin, "Actions for nas").click();
    await admin.getByRole("menuitem", { name: "Remove…" }).click();
  } finally {
    await type("rookery down");
  }
  await expect(admin.getByText("No volume lives on it.")).toBeVisible();
  await admin.getByLabel("Type nas to confirm").fill("nas");
  await accessible(admin);
  await button(admin, "Remove").click();
  await expect(admin.getByRole("link", { name: "nas", exact: true })).toHaveCount(0);
  expect(await rookery("peers")).not.toContain("nas");
  await rm(dir, { recursive: true });
});
