import { accessible, expect, test } from "./fixtures";

test("shows the site's settings, refuses a wrong one, and stores a right one", { tag: ["@soak", "@fault"] }, async ({ admin }) => {
  await admin.getByRole("link", { name: "Site settings" }).click();
  await expect(admin.getByRole("table").first()).toContainText("site-address");
  await expect(admin.getByRole("row").filter({ hasText: "load-balancer-addresses" })).toContainText("from the file of h1");
  await accessible(admin);
  const services = admin.locator(".card").filter({ hasText: "node-ports" }), save = admin.getByRole("button", { name: "Save" });
  await services.getByRole("button", { name: "Change" }).click();
  await admin.getByLabel("node-ports").fill("many");
  await save.click();
  await expect(admin.getByRole("alert")).toContainText("is not a range");
  await accessible(admin);
  await admin.getByLabel("node-ports").fill("30000-32767"); // the default, so that other walks see no change
  await save.click();
  await expect(services.getByRole("button", { name: "Reset" })).toBeVisible();
  await expect(admin.getByText("restarts its daemon in its turn")).toHaveCount(0, { timeout: 120_000 });
});
