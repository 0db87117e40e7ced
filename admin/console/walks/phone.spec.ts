// A site's month, on a phone. After the first link no step has a shell: commands only check, break and tidy up.
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { Page } from "@playwright/test";
import { accessible, addressOf, api, consoleOf, expect, link, peers, test } from "./fixtures";

test.use({ viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true });

const password = "three unrelated words", patient = { timeout: 150_000 };

const project = `name: diary
services:
  web:
    image: localhost/busybox:1
    command: httpd -f -p 8080 -h /data
    init: true
    restart: always
    ports: ["8230:8080"]
    volumes: [pages:/data]
volumes: {pages: {}}
`;

const press = (page: Page, name: string | RegExp) => page.getByRole("button", { name, exact: true }).last().tap();
const follow = (page: Page, name: string | RegExp) => page.getByRole("link", { name, exact: true }).last().tap(patient);

async function submit(page: Page, button: string, fields: Record<string, string> = {}) {
  for (const [label, value] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(value);
  await press(page, button);
  await expect(page.getByRole("dialog")).toBeHidden();
}

async function open(page: Page, item: string, ...links: (string | RegExp)[]) {
  await press(page, "Menu");
  await page.getByRole("navigation").getByRole("link", { name: new RegExp(`^${item}`) }).first().tap();
  for (const name of links) await follow(page, name);
}

async function signIn(page: Page, peer: string) {
  await page.goto(consoleOf(peer));
  await submit(page, "Sign in", { Name: "ann", Password: password });
}

async function upload(page: Page, buffer: Buffer) {
  await open(page, "Volumes", "pages", "Files");
  await page.locator("input[type=file]").setInputFiles({ name: "note", mimeType: "text/plain", buffer });
  await expect(page.getByRole("dialog")).toBeVisible();
  await submit(page, "Upload");
}

test("on day 30 it is run from a phone", { tag: ["@fault", "@soak"] }, async ({ page: first, newPage, git, lab, request }) => {
  test.setTimeout(900_000);
  const disk = await mkdtemp(join(tmpdir(), "rookery-walk-")), alerts: string[] = [];
  const hook = createServer((sent, answer) => { void text(sent).then((body) => { alerts.push(body); answer.end(); }); });
  await once(hook.listen(0, addressOf("client")), "listening");
  const page = await newPage(), main = page.getByRole("main");
  let lost = "", left = "h1";
  const serves = (words: string) => expect(async () => {
    expect(await (await request.get(`http://${addressOf(left)}:8230/note`, { timeout: 2000 })).text()).toContain(words);
  }).toPass(patient);
  try {
    await test.step("make a user, and sign in on a device that has no session any more", async () => {
      await first.goto(await link());
      await press(first, "Add your user");
      await submit(first, "Add", { Name: "ann", "New password": password, "The same again": password });
      await first.close();
      await page.clock.setSystemTime(Date.now() + 31 * 24 * 3600_000);
      await signIn(page, "h1");
    });
    await test.step("deploy from Git", async () => {
      await git.commit({ "compose.yaml": project });
      await follow(page, "Deploy");
      await follow(page, /^A Git repository/);
      await submit(page, "Review", { Address: git.url });
      await press(page, "Deploy");
      await serves("404");
      await upload(page, Buffer.from("yesterday"));
      await serves("yesterday");
      const [volume] = await api<{ peer: string }[]>("GET", "/rookery/v1/namespaces/diary/volumes");
      [lost, left] = [volume?.peer ?? "", peers().find((peer) => peer !== volume?.peer) ?? ""];
    });
    await test.step("set up backups and alerts", async () => {
      await open(page, "Volumes", "Backups");
      await press(page, "Set up backups");
      await press(page, "Disk");
      await page.getByLabel("Machine").selectOption(left);
      await page.getByLabel("I have stored the passphrase").check();
      await page.getByLabel("Folder").fill("/no/such/folder");
      await press(page, "Test and save");
      await expect(page.getByText("there is no directory")).toBeInViewport();
      await accessible(page);
      await submit(page, "Test and save", { Folder: disk });
      await expect(main).toContainText(`${left}:${disk}`);
      await expect(page.getByRole("table", { name: "Backups" })).toContainText("Scheduled", patient);
      await accessible(page);
      await open(page, "Alerts");
      await press(page, "Add a receiver");
      await submit(page, "Add", { Name: "phone", URL: `http://${addressOf("client")}:${(hook.address() as AddressInfo).port}/site` });
    });
    await test.step("lose a machine, and read what happened", async () => {
      await lab("crash", lost);
      if (lost === "h1") await signIn(page, left);
      const story = new RegExp(`${lost} is down\\..*diary/web.* moved to`);
      await open(page, "Overview");
      await expect(page.getByRole("region", { name: "Summary" })).toContainText(story, patient);
      await accessible(page);
      await expect.poll(() => alerts.join(), { timeout: 300_000 }).toMatch(story);
    });
    await test.step("get yesterday's file back", async () => {
      await upload(page, Buffer.from("a mistake"));
      await serves("a mistake");
      await open(page, "Volumes", "pages", "Restore points");
      await press(page, /^Restore backup/);
      await press(page, "Beside, as a new claim");
      await submit(page, "Restore");
      await expect(page.getByRole("log", { name: "Tasks" })).toContainText("done", patient);
      await follow(page, "Files");
      const [saved] = await Promise.all([page.waitForEvent("download"), press(page, "Download note")]);
      await upload(page, Buffer.from(await text(await saved.createReadStream())));
      await serves("yesterday");
    });
    await lab("start", lost);
    await open(page, "Overview");
    await expect(main).toContainText(`${lost} is back after`, patient);
  } finally {
    hook.close().closeAllConnections();
    const alertsIn = (resource: string) => `/api/v1/namespaces/kube-system/${resource}/rookery-alerts`;
    const made = ["/rookery/v1/backup-schedule", "/rookery/v1/users/ann", "/api/v1/namespaces/diary", alertsIn("configmaps"), alertsIn("secrets")];
    await Promise.allSettled(made.map((path) => api("DELETE", path, undefined, left))); // a failed walk has not made all
    await rm(disk, { recursive: true });
  }
});
