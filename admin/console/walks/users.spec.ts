import type { Page } from "@playwright/test";
import { accessible, addressOf, api, consoleOf, expect, link, test } from "./fixtures";

test.use({ viewport: { width: 390, height: 844 } });

// No other file has local users, and these walks run one after the other.
test.describe.configure({ mode: "default" });
test.afterEach(async () => {
  for (const { name } of await api<{ name: string }[]>("GET", "/rookery/v1/users")) await api("DELETE", `/rookery/v1/users/${name}`);
});

const password = "three unrelated words";
const twice = (typed: string) => ({ "New password": typed, "The same again": typed });
const press = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).click();

async function submit(page: Page, button: string, fields: Record<string, string>) {
  for (const [label, value] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(value);
  await press(page, button);
}

test("from the first link to users, roles and devices, on a phone", { tag: "@soak" }, async ({ page, newPage, namespace }) => {
  const address = await link(), bob = await newPage();
  await page.goto(address.replace("https:", "http:"));
  await press(page, "Add your user");
  await submit(page, "Add", { Name: "Ann", ...twice(password) });
  await expect(page.getByTitle("local:ann")).toBeAttached();
  await press(page, "Menu");
  await page.getByRole("link", { name: "Users", exact: true }).click();
  await press(page, "Add a user");
  await page.getByRole("dialog").getByLabel("Namespace").selectOption(namespace);
  await submit(page, "Add", { Name: "bob", ...twice(password) });
  await expect(page.getByRole("table", { name: "Users" })).toContainText(`view in ${namespace}`);

  await bob.goto(address.replace(consoleOf("h1"), consoleOf("h2")));
  await expect(bob.getByText("This link is not accepted")).toBeVisible();
  await submit(bob, "Sign in", { Name: "bob", Password: "mistyped" });
  await expect(bob.getByText("The name or the password is wrong.")).toBeVisible();
  await submit(bob, "Sign in", { Password: password });
  await press(bob, "Menu");
  await bob.getByRole("link", { name: "Your account" }).click();
  await press(bob, "Change your password");
  const heading = await bob.getByRole("heading", { name: "Your account", includeHidden: true }).elementHandle();
  await bob.route("**/session/password", async (route) => { // the old token is refused before the new one arrives
    const refused = bob.waitForResponse((answer) => answer.status() === 401);
    const response = await route.fetch();
    await refused;
    await bob.route("**/session", (next) => next.abort(), { times: 2 }); // that has closed the connection
    await route.fulfill({ response });
  }, { times: 1 });
  const changed = bob.waitForResponse("**/session/password");
  await submit(bob, "Change", { "Current password": password, ...twice("some other words") });
  expect((await changed).status()).toBe(200);
  await expect(bob.getByRole("dialog")).toBeHidden();
  await expect(bob.getByText("This device", { exact: true })).toBeVisible();
  expect(await heading.evaluate((shown) => shown.isConnected), "the page has stayed").toBe(true);

  await page.clock.setFixedTime(Date.now() + 29 * 24 * 3600_000);
  await page.reload();
  await expect(page.getByText("local:bob")).toBeVisible();
  await accessible(page);
  await page.getByRole("row", { name: /local:bob/ }).getByRole("button", { name: "Sign out" }).click();
  await expect(bob.getByText("Your session has ended")).toBeVisible();
  await submit(bob, "Sign in", { Name: "bob", Password: "some other words" });
  await expect(bob.getByRole("heading", { name: "Your account" })).toBeVisible();

  for (const [item, button] of [["Grant a role", "Grant"], ["Revoke view in default", "Revoke"], ["Remove", "Remove"]] as const) {
    await press(page, "Actions for bob");
    await page.getByRole("menuitem", { name: item }).click();
    await press(page, button);
  }
  await expect(bob.getByText("Your session has ended")).toBeVisible();
});

test("a role that cannot be confined has to be accepted", { tag: "@soak" }, async ({ page }) => {
  await api("POST", "/rookery/v1/users", { name: "bob", password, role: { name: "view" } });
  await page.goto(await link());
  await press(page, "Menu");
  await page.getByRole("link", { name: "Users", exact: true }).click();
  await press(page, "Actions for bob");
  await page.getByRole("menuitem", { name: "Grant a role" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Role").selectOption("edit");
  await expect(dialog).toContainText("To confine this user");
  await dialog.getByLabel("Namespace").selectOption("kube-system");
  await press(page, "Grant");
  await expect(dialog).toContainText("bob would be root on every machine");
  await dialog.getByLabel("Let this user become root").check();
  await press(page, "Grant");
  await expect(page.getByRole("table", { name: "Users" })).toContainText("edit in kube-system");
});

test("a passkey signs in where the console has a name", { tag: "@soak" }, async ({ playwright, launchOptions }) => {
  await api("POST", "/rookery/v1/users", { name: "ann", password, role: { name: "view" } });
  const named = [`--host-resolver-rules=MAP console.site.test ${addressOf("h1")}`, "--ignore-certificate-errors"];
  const browser = await playwright.chromium.launch({ ...launchOptions, args: [...launchOptions.args ?? [], ...named] });
  const page = await browser.newPage(), devtools = await page.context().newCDPSession(page);
  await devtools.send("WebAuthn.enable");
  await devtools.send("WebAuthn.addVirtualAuthenticator", {
    options: { protocol: "ctap2", transport: "internal", hasResidentKey: true, hasUserVerification: true, isUserVerified: true },
  });
  await page.goto("https://console.site.test:6443/console/#/users");
  await submit(page, "Sign in", { Name: "ann", Password: password });
  await press(page, "Add a passkey");
  await submit(page, "Add", { Password: "mistyped" });
  await expect(page.getByText("The password is wrong.")).toBeVisible();
  await submit(page, "Add", { Password: password });
  const again = ["Menu", "Sign out", "Sign in with a passkey"];
  for (const button of [...again, "Remove the passkey"]) await press(page, button);
  await expect(page.getByText("your device's screen lock signs you in")).toBeVisible();
  await expect(page.getByRole("table", { name: "Devices" }).getByRole("button")).toHaveCount(0);
  for (const button of again) await press(page, button);
  await expect(page.getByText("This passkey was removed")).toBeVisible();
  await browser.close();
});
