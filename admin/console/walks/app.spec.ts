// An application's page.
import type { Page } from "@playwright/test";
import type { Autoscaler, CronJob, Deployment, Pod, StatefulSet } from "../src/api/kinds";
import { accessible, api, asEachRole, expect, noRetry, rookery, test } from "./fixtures";

const web = (annotations = "{}") => `
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, annotations: ${annotations}}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: web
        image: localhost/hello:1
        args: [serve]
        env:
        - {name: NOTE, value: "<b>one</b>\\ntwo"}
        - {name: PASSWORD, valueFrom: {secretKeyRef: {name: login, key: password}}}
---
{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {password: hunter2}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080}]}}
`;

const ingress = (namespace: string) => `---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  rules:
  - host: ${namespace}.example.org
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 8080}}}}]}
`;

/** Each start adds its VERSION to a file in the volume. */
const database = (policy = "{}") => `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  persistentVolumeClaimRetentionPolicy: ${policy}
  volumeClaimTemplates:
  - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: db
        image: localhost/busybox:1
        command: [sh, -c, 'printf $VERSION >>/data/starts; sync; echo "starts: $(cat /data/starts)."; exec sleep 9999']
        env: [{name: VERSION, value: a}]
        volumeMounts: [{name: data, mountPath: /data}]
`;

const report = `
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: 30 2 29 2 *
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          terminationGracePeriodSeconds: 1
          containers: [{name: report, image: "localhost/busybox:1", command: [sh, -c, "echo counted; exec sleep 9999"]}]
`;

const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const card = (page: Page, name: string | RegExp) => page.getByRole("region", { name, exact: true });
const tab = (page: Page, name: string) =>
  page.getByRole("navigation", { name: "Parts of the application" }).getByRole("link", { name }).click();

/** Presses a button of the open dialog, and waits until that has done its work. */
async function confirm(page: Page, name: string) {
  await page.getByRole("dialog").getByRole("button", { name, exact: true }).click();
  await expect(page.getByRole("dialog")).toBeHidden();
}

async function askToDelete(page: Page) {
  await button(page, "More actions").click();
  await page.getByRole("menuitem", { name: "Delete" }).click();
}

const pathOfWeb = (namespace: string) => `/apis/apps/v1/namespaces/${namespace}/deployments/web`;
const specOfWeb = async (namespace: string) => (await api<Deployment>("GET", pathOfWeb(namespace))).spec;
const containerOfWeb = async (namespace: string) => (await specOfWeb(namespace))?.template.spec?.containers[0];

/** The names of the objects at a path, without those that are being deleted. */
async function names(path: string) {
  const { items } = await api<{ items: Pod[] }>("GET", path);
  return items.filter(({ metadata }) => !metadata.deletionTimestamp).map(({ metadata }) => metadata.name);
}

asEachRole(() => {
  test("shows, scales, restarts and deletes an application", async ({ user, namespace, apply }) => {
    await apply(web() + ingress(namespace));
    await user.goto(`#/app/${namespace}/Deployment/web`);
    await expect(card(user, "Addresses").getByRole("link")).toHaveAttribute("href", `http://${namespace}.example.org/`);
    await expect(card(user, "Configuration").getByRole("link", { name: "login" })).toBeVisible();
    await expect(user.getByText("1 of 1 ready")).toBeVisible();
    await expect(card(user, "Events")).toContainText("Started");
    await accessible(user);

    await card(user, "Pods").getByRole("link", { name: /^web-/ }).click();
    await expect(card(user, "Containers")).toContainText("Running");
    await askToDelete(user);
    await confirm(user, "Delete");
    await expect(user.getByText("has been deleted")).toBeVisible();
    await user.getByRole("link", { name: "Open web" }).click();

    await button(user, "Scale").click();
    await button(user, "One more").click();
    await confirm(user, "Scale");
    await expect(user.getByText("2 of 2 ready")).toBeVisible();
    await button(user, "Restart").click();
    await confirm(user, "Restart");
    await expect(card(user, "Versions").getByRole("listitem").first()).toContainText("Restart");

    await askToDelete(user);
    await expect(user.getByLabel("Ingress web")).toBeChecked();
    await user.getByLabel("Service web").uncheck();
    await accessible(user);
    await confirm(user, "Delete");
    await expect(user).toHaveURL(/#\/apps$/);
    expect(await names(`/apis/networking.k8s.io/v1/namespaces/${namespace}/ingresses`)).toEqual([]);
    expect(await names(`/api/v1/namespaces/${namespace}/services`)).toEqual(["web"]);
    await user.goBack();
    await expect(user.getByText(/There is no Deployment web|web has been deleted/)).toBeVisible();
  });

  test("changes settings beside somebody else, and goes back", { tag: "@soak" }, async ({ user, namespace, apply }) => {
    await apply(web());
    const before = await containerOfWeb(namespace);
    await user.goto(`#/app/${namespace}/Deployment/web/settings`);
    await user.getByLabel("Image").fill("localhost/hello:2");
    await user.getByLabel("Memory limit").fill("64");
    await expect(button(user, "Review changes")).toBeDisabled();
    await user.getByLabel("Memory limit").fill("64m");
    await button(user, "Add a variable").click();
    await user.keyboard.type("MODE");
    await user.getByRole("group", { name: "Variable MODE" }).getByRole("textbox", { name: "Value" }).pressSequentially("pa$$word");
    await user.getByLabel("Replicas").fill("2");
    await accessible(user);

    await api("PATCH", pathOfWeb(namespace), { spec: { replicas: 0, minReadySeconds: 1 } });
    await button(user, "Review changes").click();
    await expect(user.getByRole("group", { name: "Difference" })).toContainText("image: localhost/hello:2");
    await expect(user.getByRole("dialog")).toContainText("spec.replicas");
    await expect(button(user, "Save")).toBeDisabled();
    await button(user, "Cancel").click();
    await user.getByLabel("Replicas").fill("1");
    await button(user, "Review changes").click();
    await confirm(user, "Save");
    expect(await specOfWeb(namespace)).toMatchObject({ replicas: 0, minReadySeconds: 1 });
    expect(await containerOfWeb(namespace)).toEqual({
      ...before, image: "localhost/hello:2", resources: { limits: { memory: "64Mi" } },
      env: [...(before?.env ?? []), { name: "MODE", value: "pa$$$word" }],
    });
    expect(await user.content()).not.toContain("hunter2");

    await tab(user, "Versions");
    await expect(user.getByRole("group", { name: "Difference" })).toContainText("name: MODE");
    await accessible(user);
    await user.getByRole("link", { name: "Revision 1" }).click();
    await button(user, "Go back to this version").click();
    await confirm(user, "Undo");
    expect(await containerOfWeb(namespace)).toEqual(before);
    await tab(user, "YAML");
    await expect(card(user, "YAML")).toContainText("kind: Deployment");
  });

  test("steers a canary", { tag: "@soak" }, async ({ user, namespace, apply }) => {
    await apply(web(`{rookery.io/update: "canary 10%, 50%"}`));
    await user.goto(`#/app/${namespace}/Deployment/web`);
    await expect(user.getByText("1 of 1 ready")).toBeVisible();
    await rookery(`-n ${namespace} set image deployment/web web=localhost/hello:2`);
    const share = user.getByRole("meter", { name: "New version's share" });
    await expect(share).toHaveAttribute("aria-valuenow", "10");
    await accessible(user);
    await button(user, "Abort").click();
    await confirm(user, "Abort");
    await expect(card(user, "Canary update")).toContainText("Rolled back");
    await card(user, "Canary update").getByRole("button", { name: "Retry" }).click();
    await expect(share).toHaveAttribute("aria-valuenow", "10");
    await button(user, "Promote").click();
    await expect(share).toHaveAttribute("aria-valuenow", "50");
    await button(user, "Promote").click();
    await expect(card(user, /update/i)).toBeHidden();
    await expect(card(user, "Versions").getByRole("listitem").first()).toContainText(/Image hello:2.*1 pod/);
  });

  test("goes back with the data, and deletes a volume only by name", async ({ user, namespace, apply }) => {
    noRetry();
    await apply(database());
    await user.goto(`#/app/${namespace}/StatefulSet/db`);
    await expect(card(user, "Volumes")).toContainText(/data-db-0\/data.*64 ?Mi/);
    await expect(user.getByText("1 of 1 ready")).toBeVisible();
    await tab(user, "Logs");
    await expect(user.getByText("starts: a.")).toBeVisible();
    await rookery(`-n ${namespace} set env statefulset/db VERSION=b`);
    await expect(user.getByText("starts: ab.")).toBeVisible();
    await tab(user, "Versions");
    await user.getByRole("link", { name: /Revision 1.*with its data/ }).click();
    await button(user, "Go back with its data").click();
    await user.getByLabel("to confirm").fill("db");
    await confirm(user, "Undo with data");
    await tab(user, "Logs");
    await expect(user.getByText("starts: aa.")).toBeVisible();

    await askToDelete(user);
    await expect(user.getByLabel("Volume data-db-0")).not.toBeChecked();
    await user.getByLabel("Volume data-db-0").check();
    await expect(button(user, "Delete")).toBeDisabled();
    await user.getByLabel("to confirm").fill("db");
    await confirm(user, "Delete");
    expect(await names(`/api/v1/namespaces/${namespace}/persistentvolumeclaims`)).toEqual([]);
  });

  test("runs a CronJob now, suspends it and changes its schedule", { tag: "@soak" }, async ({ user, namespace, apply }) => {
    await apply(report);
    await user.goto(`#/app/${namespace}/CronJob/report`);
    await expect(card(user, "Schedule")).toContainText("At 02:30, on day 29 of the month, only in February");
    await button(user, "Run now").click();
    await expect(user.getByText("counted", { exact: true })).toBeVisible();
    await accessible(user);
    await button(user, "Run now").click();
    await expect(user.getByRole("dialog")).toContainText("is still running");
    await confirm(user, "Cancel");
    expect(await names(`/apis/batch/v1/namespaces/${namespace}/jobs`)).toHaveLength(1);

    await button(user, "Suspend").click();
    await confirm(user, "Suspend");
    await tab(user, "Settings");
    await user.getByRole("textbox", { name: "Schedule" }).fill("0 6 * * 1");
    await expect(user.getByText("At 06:00, only on Monday")).toBeVisible();
    await button(user, "Review changes").click();
    await confirm(user, "Save");
    const { spec } = await api<CronJob>("GET", `/apis/batch/v1/namespaces/${namespace}/cronjobs/report`);
    expect(spec).toMatchObject({ suspend: true, schedule: "0 6 * * 1" });

    await tab(user, "Runs");
    await user.getByRole("link", { name: /^report-manual-/ }).click();
    await askToDelete(user);
    await confirm(user, "Delete");
    await expect(user.getByText("No runs yet")).toBeVisible();
    await expect.poll(() => names(`/api/v1/namespaces/${namespace}/pods`)).toEqual([]);
  });
});

test("says why a pod has crashed", { tag: "@soak" }, async ({ member, namespace, apply }) => {
  await apply(`{apiVersion: v1, kind: Pod, metadata: {name: worker}, spec: {restartPolicy: Never, containers: [
    {name: worker, image: "localhost/busybox:1", command: [sh, -c, "echo '<b>no</b> database'; exit 3"]}]}}`);
  await member.goto(`#/app/${namespace}/Pod/worker`);
  await expect(card(member, "Containers")).toContainText("Exit code 3");
  await button(member, "Last lines").click();
  await expect(member.getByRole("dialog")).toContainText("<b>no</b> database");
  await accessible(member);
});

test("scales by an autoscaler, and asks before that deletes volumes", { tag: "@soak" }, async ({
  member, namespace, apply,
}) => {
  await apply(`${database("{whenScaled: Delete, whenDeleted: Delete}")}---
{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: db},
  spec: {maxReplicas: 2, scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: db}}}`);
  await member.goto(`#/app/${namespace}/StatefulSet/db`);
  await expect(card(member, "Details")).toContainText("1 to 2 pods");
  await askToDelete(member);
  await expect(member.getByRole("dialog")).toContainText("retention policy deletes it");
  await expect(button(member, "Delete")).toBeDisabled();
  await confirm(member, "Cancel");

  await button(member, "Scale").click();
  await member.getByLabel("At most").fill("3");
  await confirm(member, "Scale");
  const path = `/apis/autoscaling/v2/namespaces/${namespace}/horizontalpodautoscalers/db`;
  expect((await api<Autoscaler>("GET", path)).spec).toMatchObject({ minReplicas: 1, maxReplicas: 3 });
  await button(member, "Scale").click();
  await member.getByLabel("Stop it instead").check();
  await expect(button(member, "Stop")).toBeDisabled();
  await member.getByLabel("to confirm").fill("db");
  await accessible(member);
  await confirm(member, "Stop");
  expect((await api<StatefulSet>("GET", `/apis/apps/v1/namespaces/${namespace}/statefulsets/db`)).spec?.replicas).toBe(0);

  await api("DELETE", path);
  await rookery(`-n ${namespace} scale statefulset db --replicas=2`);
  await member.goto("#/deploy/manifest");
  await member.getByLabel("Manifest", { exact: true }).fill(`{apiVersion: autoscaling/v1, kind: HorizontalPodAutoscaler,
    metadata: {name: db, namespace: ${namespace}},
    spec: {maxReplicas: 1, scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: db}}}`);
  await button(member, "Review").click();
  await expect(member.getByRole("alert")).toContainText("The claim retention policy of db");
  await expect(button(member, "Apply")).toBeDisabled();
});

test("a viewer is offered nothing that changes", { tag: "@soak" }, async ({ viewer, namespace, apply }) => {
  await apply(`${web()}---${report}`);
  await api("PATCH", pathOfWeb(namespace), { spec: { template: { metadata: { annotations: { second: "version" } } } } });
  const changing = viewer.getByRole("main")
    .getByRole("button", { name: /^(Scale|Restart|Undo|More actions|Delete|Go back|Run now|Suspend|Edit|Add)\b/ })
    .or(viewer.getByRole("link", { name: /^Shell/ })).or(viewer.getByRole("main").locator("input"));
  for (const [route, shown] of [
    ["Deployment/web", viewer.getByRole("link", { name: /^Logs of web-/ }).first()],
    ["Deployment/web/versions/1", viewer.getByRole("group", { name: "Difference" })],
    ["CronJob/report", card(viewer, "Schedule")],
    ["Deployment/web/settings", viewer.getByText("Key password of Secret login")],
  ] as const) {
    await viewer.goto(`#/app/${namespace}/${route}`);
    await expect(shown).toBeVisible();
    await expect(changing).toHaveCount(0);
  }
  await accessible(viewer);
});
