// The site at a glance, the list of applications, and the frame around them.
import { accessible, api, asEachRole, expect, signInByToken, test, token } from "./fixtures";

const application = (name: string, spec = "") => `
apiVersion: apps/v1
kind: Deployment
metadata: {name: ${name}}
spec:
  selector: {matchLabels: {app: ${name}}}
  template:
    metadata: {labels: {app: ${name}}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: web, image: "localhost/hello:1", args: [serve]}]
      ${spec}
---
apiVersion: v1
kind: Service
metadata: {name: ${name}}
spec: {type: NodePort, selector: {app: ${name}}, ports: [{port: 80, targetPort: 8080}]}
---`;

asEachRole((role) => {
  test("sees an empty namespace fill, and finds what needs attention", async ({ user, namespace, apply }) => {
    await user.getByLabel("Show namespace").selectOption(namespace);
    await expect(user.getByText(`Nothing runs in ${namespace} yet`)).toBeVisible();
    await apply(application("web") + application("stuck", "nodeSelector: {nowhere: at-all}"));

    const table = user.getByRole("table", { name: "Applications" });
    await expect(table.getByRole("row", { name: /web/ })).toContainText("1 of 1");
    await expect(table.getByRole("row").nth(1)).toContainText(/stuck.*Unschedulable/);
    await expect(user.getByRole("region", { name: "Summary" })).toContainText("1 of 2 healthy");
    await expect(user.getByRole("region", { name: "Machines" }).getByRole("article")).toHaveCount(role === "admin" ? 3 : 0);
    await accessible(user);

    await user.getByRole("navigation", { name: "Pages" }).getByRole("link", { name: "Applications" }).click();
    await expect(table.getByRole("link", { name: /^10\.77\.0\.1:3/ })).toHaveCount(2);
    await user.getByRole("button", { name: "Need attention 1" }).click();
    await expect(table.getByRole("row")).toHaveCount(2);
    await user.getByLabel("Filter applications").fill("no such one");
    await expect(user.getByText("No application matches")).toBeVisible();
    await accessible(user);

    await user.goto("#/problems");
    await user.getByRole("region", { name: "Now" }).getByRole("link", { name: `Deployment ${namespace}/stuck` }).first().click();
    await expect(user.getByRole("heading", { level: 1 })).toHaveText("stuck");
  });
}, "admin");

test("a viewer on a phone is offered only what the role allows", { tag: "@soak" }, async ({ viewer, namespace }) => {
  await viewer.setViewportSize({ width: 390, height: 780 });
  await expect(viewer.getByLabel("Show namespace").getByRole("option")).toHaveText([namespace]);
  await viewer.getByRole("button", { name: "Menu", exact: true }).click();
  const pages = viewer.getByRole("navigation", { name: "Pages" });
  await expect(pages.getByRole("link", { name: "Volumes" })).toBeVisible();
  await expect(viewer.getByRole("link", { name: /^(Deploy|Machines|Alerts)$/ })).toHaveCount(0);
  await pages.getByRole("link", { name: "Applications" }).click();
  await expect(pages).toBeHidden();
  await expect(viewer).toHaveTitle("Applications · Rookery");
});

test("a viewer of all namespaces sees the problems and volumes of all", { tag: "@soak" }, async ({
  page, namespace, apply,
}) => {
  const bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
  await api("POST", bindings, {
    metadata: { name: namespace }, roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "view" },
    subjects: [{ kind: "Group", name: `system:serviceaccounts:${namespace}` }],
  });
  try {
    await apply(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: ${namespace}},
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}}`);
    await signInByToken(page, await token(namespace, "view"));
    await page.getByLabel("Show namespace").selectOption("");
    await page.goto("#/volumes");
    await expect(page.getByRole("link", { name: namespace })).toBeVisible();
    await page.goto("#/problems");
    await expect(page.getByRole("region", { name: "Now" })).toBeVisible();
  } finally {
    await api("DELETE", `${bindings}/${namespace}`);
  }
});

test("addresses of earlier versions work, and a deleted namespace is left", { tag: "@soak" }, async ({
  admin, namespace,
}) => {
  for (const [address, title] of [["#/peers", "Machines"], ["#/apply", "Deploy a manifest"]] as const) {
    await admin.goto(address);
    await expect(admin.getByRole("heading", { level: 1 })).toHaveText(title);
  }
  await admin.goto("#/constructor/%");
  await expect(admin.getByText("There is no such page")).toBeVisible();
  await admin.getByLabel("Show namespace").selectOption(namespace);
  await api("DELETE", `/api/v1/namespaces/${namespace}`);
  await expect(admin.getByLabel("Show namespace")).toHaveValue("");
});

test("the overview shows a lost machine, and remembers it", { tag: ["@fault", "@soak"] }, async ({ admin, lab }) => {
  const summary = admin.getByRole("region", { name: "Summary" });
  await expect(summary).toContainText("3 of 3 online");
  await lab("crash", "h3");
  await expect(admin.getByRole("article", { name: "h3" })).toContainText("Dead");
  await expect(summary).toContainText("2 of 3 online");
  await expect(summary).toContainText("h3 is down.");
  await accessible(admin);
  await admin.goto("#/problems");
  const ofMachine = { name: "Machine h3" };
  await expect(admin.getByRole("region", { name: "Now" }).getByRole("link", ofMachine)).toHaveCount(1);
  const kept = async () => (await api<{ id: string }[] | null>("GET", "/rookery/v1/problems/history"))?.map((p) => p.id);
  await expect.poll(kept, { timeout: 120_000 }).toContain("peer/h3/away");
  await lab("start", "h3");
  await expect(admin.getByRole("table", { name: "Past problems" }).getByRole("link", ofMachine).first()).toBeVisible({ timeout: 120_000 });
  await accessible(admin);
});
