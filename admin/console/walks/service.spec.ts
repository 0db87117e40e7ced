// The daily jobs of one Compose service, as an administrator and as an operator on a phone.
import type { Page } from "@playwright/test";
import { accessible, api, expect, rookery, test } from "./fixtures";

const patient = { timeout: 60_000 };

const service = (name: string, more = "", command = "serve") =>
  `  ${name}: {image: "localhost/hello:1", command: ${command}, stop_grace_period: 1s, ${more}}\n`;
const shop = `services:\n${service("db")}${service("web", "depends_on: [db]")}`;

const up = (namespace: string, text: string) =>
  api("POST", `/rookery/v1/namespaces/${namespace}/compose/up`, { files: [{ name: "compose.yaml", text }] });

/** What the command line says: the ID and the state of each container. */
const containers = async (project: string) =>
  (await rookery(["compose", "-p", project, "ps", "-a", "--format", "{{.Service}} {{.ID}} {{.State}}"])).trim().split("\n");

const press = (page: Page, name: string) => page.getByRole("main").getByRole("button", { name, exact: true }).click(patient);
const confirm = (page: Page, name: string) => page.getByRole("dialog").getByRole("button", { name, exact: true }).click();
const row = (page: Page, name: string) => page.getByRole("table", { name: "Services" }).getByRole("row", { name: new RegExp(`^${name} `) });

for (const role of ["operator", "admin"] as const) {
  test.describe(`as ${role}`, { tag: role === "admin" ? "@soak" : [] }, () => {
    test.use({ role });

    test("stops, starts and restarts one service, and reads its logs", async ({ user, namespace }) => {
      test.slow();
      if (role === "operator") await user.setViewportSize({ width: 390, height: 800 });
      await up(namespace, shop);
      const before = await containers(namespace);
      await user.goto(`#/project/${namespace}/${namespace}`);
      for (const name of ["web", "db"]) {
        await press(user, `Stop ${name}`);
        await confirm(user, "Stop");
        await expect(row(user, name)).toContainText("Stopped", patient);
      }
      expect(await containers(namespace)).toEqual(before.map((line) => line.replace("running", "exited")));
      await accessible(user);

      await row(user, "web").getByRole("link", { name: "web", exact: true }).click();
      await press(user, "Start web");
      await expect(user.getByRole("dialog")).toContainText("This also starts what does not run now: db.");
      await confirm(user, "Start");
      await expect(user.getByText("The service web is started.")).toBeVisible(patient);
      await press(user, "Restart web");
      await confirm(user, "Restart");
      await expect(user.getByText("The service web is restarted.")).toBeVisible(patient);
      await expect(user.getByRole("table", { name: "Containers" })).toContainText(new RegExp(`${namespace}-web-1.*Up `));
      expect(await containers(namespace)).toEqual(before);
      await expect(user.getByRole("main").getByRole("button", { name: /Scale|Delete|More actions/ })).toHaveCount(0);
      await accessible(user);
      await user.getByRole("link", { name: `Logs of ${namespace}-web-1` }).click();
      await expect(user).toHaveURL(/\/web\/logs$/);
    });
  });
}

test("an edit says what it starts and recreates, and a crash leads to the file", { tag: "@soak" }, async ({ admin, namespace }) => {
  test.slow();
  const project = namespace.replace("-", "_"), named = `name: ${project}\n${shop}`;
  await up(namespace, named);
  await rookery(["compose", "-p", project, "stop", "db"]);
  await admin.goto("#/apps");
  await admin.getByRole("link", { name: project, exact: true }).first().click();
  await admin.getByRole("link", { name: "Edit" }).click();
  await admin.getByLabel("Text of compose.yaml", { exact: true })
    .fill(`name: ${project}\nservices:\n${service("db")}${service("web", "restart: always", "no-such-command")}`);
  await press(admin, "Review");
  await expect(admin.getByText("This recreates web")).toBeVisible();
  await expect(admin.getByText("This also starts what does not run now: db")).toBeVisible();
  await press(admin, "Apply");
  const problems = admin.getByRole("region", { name: "Problems" });
  await expect(problems.locator("pre")).not.toBeEmpty({ timeout: 120_000 });
  await expect(problems).not.toContainText(/rookery |Deployment/);
  await accessible(admin);
  await problems.getByRole("link", { name: "Open the Compose file" }).click();
  await expect(admin).toHaveURL(/\/files$/);
});
