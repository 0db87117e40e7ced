import type { Page } from "@playwright/test";
import { accessible, api, consoleOf, expect, link, peers, signInByLink, signInByToken, test, token } from "./fixtures";

const signOut = (page: Page) => page.getByRole("button", { name: "Sign out" });
const signInPage = (page: Page) => page.getByRole("heading", { name: "Sign in to Rookery" });
const connection = (page: Page) => page.getByRole("region", { name: "Connection" });

const tokenOf = (page: Page) =>
  page.evaluate(() => (JSON.parse(localStorage.getItem("rookery-session") ?? "") as { token: string }).token);

/** The status with which a peer answers a token. */
async function statusAt(page: Page, host: string, bearer: string) {
  const headers = { Authorization: `Bearer ${bearer}` };
  return (await page.request.get(new URL("/session", consoleOf(host)).href, { headers })).status();
}

/** Opens a shell that no page looks after, so that only the peer can close it. The page's title tells its state. */
function openShell(page: Page, namespace: string, bearer: string, protocol: string) {
  return page.evaluate(async ([path, shown, version]) => {
    await fetch("/version"); // Chromium opens no WebSocket before it has declined to show a client certificate
    const credential = btoa(shown).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
    const protocols = [version, `base64url.bearer.authorization.k8s.io.${credential}`];
    const socket = new WebSocket(`wss://${location.host}${path}`, protocols);
    socket.onopen = () => { document.title = "open"; };
    socket.onclose = () => { document.title = "closed"; };
  }, [`/api/v1/namespaces/${namespace}/pods/box/exec?command=sh&stdin=true&stdout=true`, bearer, protocol] as const);
}

test("one link signs all tabs in, and signing out ends it everywhere", async ({ page, newPage, namespace, apply }) => {
  await apply(`
apiVersion: v1
kind: Pod
metadata: { name: box }
spec:
  terminationGracePeriodSeconds: 1
  containers: [{ name: box, image: "localhost/busybox:1", command: [sleep, "600"] }]`);
  const waiting = await page.context().newPage();
  await waiting.goto("#/apps");
  await expect(signInPage(waiting)).toBeVisible();
  await accessible(waiting);
  const address = await link();
  await page.goto(address);
  await expect(signOut(page)).toBeVisible();
  expect(page.url()).toBe(consoleOf("h1"));
  await expect(signOut(waiting)).toBeVisible();
  await expect(waiting).toHaveURL(/#\/apps$/);

  const session = await tokenOf(page), elsewhere = await newPage();
  await signInByToken(elsewhere, session, "h2");
  await expect.poll(() => api("GET", `/api/v1/namespaces/${namespace}/pods/box`))
    .toMatchObject({ status: { phase: "Running" } });
  const shells = await Promise.all(["v4", "v5"].map(async (version) => {
    const shell = await newPage();
    await shell.goto(consoleOf("h3"));
    await expect(shell).toHaveTitle(/Sign in/);
    await openShell(shell, namespace, session, `${version}.channel.k8s.io`);
    await expect(shell).toHaveTitle("open");
    return shell;
  }));

  await signOut(page).click();
  await expect(waiting.getByText("The session was ended in another tab")).toBeVisible();
  await expect(page.getByText("You are signed out")).toBeVisible();
  await expect(elsewhere.getByText("Your session has ended")).toBeVisible();
  for (const shell of shells) await expect(shell).toHaveTitle("closed");
  for (const host of peers()) await expect.poll(() => statusAt(page, host, session)).toBe(401);
  await page.goto(address);
  await expect(page.getByText("This link is not accepted")).toBeVisible();
  await accessible(page);
});

test("a new link keeps what was typed, and signing out ends both sessions", { tag: "@soak" }, async ({ admin }) => {
  const first = await tokenOf(admin);
  await admin.getByRole("button", { name: "Search everything" }).click();
  await admin.keyboard.type("half a word");
  await signInByLink(await admin.context().newPage());
  await expect.poll(() => tokenOf(admin)).not.toBe(first);
  const second = await tokenOf(admin);
  await admin.waitForRequest((request) => request.headers().authorization === `Bearer ${second}`);
  await expect(admin.getByRole("combobox", { name: "Search" })).toHaveValue("half a word");
  await admin.keyboard.press("Escape");
  await signOut(admin).click();
  for (const session of [first, second]) await expect.poll(() => statusAt(admin, "h1", session)).toBe(401);
});

test("a token signs the user of one namespace in, until the browser forgets it", async ({ page, namespace }) => {
  await page.goto("#/apps");
  await page.getByLabel("Token").fill("no.such.token");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("alert")).toContainText("This token is not accepted");
  await page.getByLabel("Token").fill(await token(namespace, "edit"));
  await page.keyboard.press("Enter");
  await expect(page.getByLabel("Show namespace").getByRole("option")).toHaveText([namespace]);
  await expect(page).toHaveURL(/#\/apps$/);

  await page.clock.setFixedTime(Date.now() + (12 * 60 - 5) * 60_000); // a browser keeps a token for twelve hours
  await expect(page.getByText(/Your session ends in \d minutes/)).toBeVisible();
  await accessible(page);
  await signOut(page).click();
  await expect(page.getByText(/This browser has forgotten the token.*stays valid until/)).toBeVisible();
  expect(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage]))).not.toContain("eyJ");
});

// The peers' side of it is tested with a real issuer in package apiserver.
test("the OIDC issuer sends the user back to where they were", async ({ page }) => {
  const { token: session } = await api<{ token: string }>("POST", "/session");
  await page.route("**/session/oidc", (route) => route.fulfill({
    json: route.request().method() === "GET" ? { name: "id.example" } : { url: `${consoleOf("h1")}?state=s&code=c` },
  }));
  await page.route("**/session/oidc/answer", (route) => {
    expect(route.request().postDataJSON()).toEqual({ state: "s", code: "c" });
    return route.fulfill({ json: { token: session, warning: "The issuer sent no groups for you." } });
  });
  await page.goto("#/apps");
  await page.getByRole("button", { name: "Sign in with id.example" }).click();
  await expect(signOut(page)).toBeVisible();
  await expect(page.getByText("The issuer sent no groups for you.")).toBeVisible();
  await expect(page).toHaveURL(`${consoleOf("h1")}#/apps`);
});

test("when the peer hangs, both kinds of user go on at another", { tag: ["@fault", "@soak"] }, async ({
  newPage, namespace, lab,
}) => {
  const admin = await newPage(), member = await newPage();
  await signInByLink(admin, "h3");
  await signInByToken(member, await token(namespace, "edit"), "h3");
  await admin.getByLabel("Show namespace").selectOption(namespace);
  for (const page of [admin, member]) await page.getByRole("link", { name: "Applications" }).first().click();

  await lab("freeze", "h3");
  for (const page of [admin, member]) {
    await expect(connection(page)).toContainText("h3 does not answer", { timeout: 20_000 });
    const opened = page.waitForEvent("popup");
    await page.getByRole("link", { name: "Continue on h2" }).click();
    const other = await opened;
    await expect(signOut(other)).toBeVisible();
    await expect(other).toHaveURL(`${consoleOf("h2")}#/apps`);
    await expect(other.getByLabel("Show namespace")).toHaveValue(namespace);
  }
  await accessible(admin);
  await lab("thaw", "h3");
  for (const page of [admin, member]) await expect(connection(page)).toBeHidden();
});

test("signing out says what it could not do, and outlasts restarts", { tag: ["@fault", "@soak"] }, async ({
  admin, lab,
}) => {
  const session = await tokenOf(admin);
  for (const host of ["h1", "h2", "h3"]) await lab("kill", host);
  await expect(connection(admin)).toContainText("h1 does not answer");
  await signOut(admin).click();
  await expect(admin.getByText("The session could not be ended")).toBeVisible();

  await lab("start", "h1");
  await expect(() => api("GET", "/readyz")).toPass();
  expect(await api("GET", "/session")).toMatchObject({ noLeader: true });
  await admin.getByRole("button", { name: "Try again" }).click();
  await expect(admin.getByText(/has ended on this peer only \(no quorum/)).toBeVisible();
  expect(await statusAt(admin, "h1", session)).toBe(401);

  for (const host of ["h2", "h3"]) await lab("start", host);
  const refused = (host: string) =>
    expect(async () => { expect(await statusAt(admin, host, session)).toBe(401); }).toPass();
  await refused("h2");
  await lab("kill", "h1");
  await lab("start", "h1");
  await refused("h1");
});
