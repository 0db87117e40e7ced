// Volumes, snapshots, kept data and backups. Each restore is proved by the files that it brings back.
import { readFile } from "node:fs/promises";
import type { Page } from "@playwright/test";
import { accessible, api, asEachRole, expect, noRetry, rookery, test } from "./fixtures";

test.beforeEach(noRetry);

const claim = (name: string, annotations = "") => `---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: ${name}, annotations: {${annotations}}},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}}
`;

const notes = (node = "") => `---
apiVersion: apps/v1
kind: Deployment
metadata: {name: notes}
spec:
  selector: {matchLabels: {app: notes}}
  strategy: {type: Recreate}
  template:
    metadata: {labels: {app: notes}}
    spec:
      terminationGracePeriodSeconds: 1
      ${node && `affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, preference:
        {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [${node}]}]}}]}}`}
      containers: [{name: notes, image: "localhost/busybox:1", command: [sleep, infinity],
        volumeMounts: [{name: data, mountPath: /data}]}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
`;

const patient = { timeout: 90_000 };

const inPod = (namespace: string, script: string) =>
  rookery(["-n", namespace, "exec", "deployment/notes", "--request-timeout=10s", "--", "sh", "-c", script]);

/** Writes the note as soon as the pod runs. */
const write = (namespace: string, text: string) =>
  expect(() => inPod(namespace, `echo -n ${text} >/data/note; sync`)).toPass(patient);

const expectNote = (namespace: string, text: string) =>
  expect(async () => { expect(await inPod(namespace, "cat /data/note")).toBe(text); }).toPass(patient);

/** The files of a claim that no pod has, as a tar archive. */
const expectFiles = (namespace: string, name: string, text: string) =>
  expect(async () => { expect(await rookery(`volumes export ${namespace}/${name} -`)).toContain(text); }).toPass(patient);

async function volumeOf(namespace: string) {
  const all = await api<{ claim: string; peer: string; copies?: { peer: string; at?: string }[] }[]>(
    "GET", "/rookery/v1/volumes");
  return all.find((volume) => volume.claim === `${namespace}/data`);
}

const button = (within: Pick<Page, "getByRole">, name: string | RegExp) => within.getByRole("button", { name, exact: true });
const dialog = (page: Page) => page.getByRole("dialog");
const tasks = (page: Page) => page.getByRole("log", { name: "Tasks" });

async function choose(page: Page, menu: string, item: string) {
  await button(page, menu).click(patient);
  await page.getByRole("menuitem", { name: item }).click();
}

/** Presses a dialog's button, which must wait until the name is typed. */
async function confirmBy(page: Page, name: string, action: string) {
  await dialog(page).getByLabel(/to confirm/).fill(`${name}x`);
  await expect(button(dialog(page), action)).toBeDisabled();
  await dialog(page).getByLabel(/to confirm/).fill(name);
  await submit(page, action);
}

async function submit(page: Page, action: string) {
  await expect(button(dialog(page), action)).toBeEnabled(patient);
  if (test.info().titlePath.every((title) => title !== "as member")) await accessible(page); // they are the same dialogs
  await button(dialog(page), action).click();
  await expect(dialog(page)).toBeHidden();
}

/** From the volume's page and back: reads the snapshot's note, uploads a file, and edits the note to "tuesday". */
async function changeFiles(page: Page, namespace: string) {
  const link = (name: string) => page.getByRole("link", { name, exact: true });
  const note = page.getByRole("textbox", { name: "note" });
  await choose(page, "Actions for before", "Browse files");
  await link("note").click();
  await expect(note).toHaveText("monday");
  await link("Current files").click();

  const file = { name: "<b>ä?&#%.html", mimeType: "text/html", buffer: Buffer.from([60, 0, 255]) };
  await page.locator("input[type=file]").setInputFiles(file);
  await submit(page, "Upload");
  const [saved] = await Promise.all([page.waitForEvent("download"), button(page, `Download ${file.name}`).click()]);
  expect(await readFile(await saved.path())).toEqual(file.buffer);

  await page.locator("input[type=file]").setInputFiles({ ...file, name: "a\u202etxt.exe" });
  await submit(page, "Upload");
  await expect(link("a\\u202etxt.exe")).toBeVisible();

  await page.locator("input[type=file]").evaluate((input: HTMLInputElement) => {
    const chosen = new DataTransfer();
    chosen.items.add(new File([new Uint8Array(40 << 20)], "large"));
    input.files = chosen.files;
    input.dispatchEvent(new Event("change"));
  });
  await page.getByRole("dialog").getByRole("button", { name: "Upload" }).click();
  await expect(page.getByRole("dialog")).toContainText("the volume lacks");
  await button(page, "Cancel").click();

  await link("note").click();
  await expect(note).toHaveText("monday");
  await inPod(namespace, "touch /data/new");
  await page.goBack();
  await expect(link("new")).toBeVisible(); // the folder is read anew

  await link("note").click();
  await note.fill("tuesday");
  await write(namespace, "meanwhile");
  await button(page, "Save").click();
  await expect(page.getByRole("textbox", { name: "Current content" })).toHaveText("meanwhile");
  await button(page, "Overwrite").click();
  await expect(button(page, "Save")).toBeDisabled();
  await expectNote(namespace, "tuesday");
  await restoreVersions(page, namespace);
  await page.goto(`#/volume/${namespace}/data`);
}

/** On a phone, three taps bring the note's earlier version back, and three more the one that this has replaced. */
async function restoreVersions(page: Page, namespace: string) {
  await page.setViewportSize({ width: 390, height: 844 });
  await page.goto(`#/volume/${namespace}/data/files`);
  for (const text of ["monday", "tuesday"]) {
    await expect(button(page, "Versions of note")).toBeVisible();
    await page.screenshot({ path: test.info().outputPath("files.png") });
    await button(page, "Versions of note").click();
    const [saved] = await Promise.all([page.waitForEvent("download"), button(dialog(page), /^Download the version/).click(patient)]);
    expect(await readFile(await saved.path(), "utf8")).toBe(text);
    await page.screenshot({ path: test.info().outputPath("versions.png") });
    await button(dialog(page), /^Restore the version/).click();
    await button(dialog(page), "Restore").click();
    await expect(dialog(page)).toBeHidden(patient);
    await expectNote(namespace, text);
  }
  await page.setViewportSize({ width: 1280, height: 800 });
}

test.describe.configure({ timeout: 300_000 });

asEachRole((role) => {
  test("restores a snapshot, takes that back, grows and deletes the volume", async ({ user, namespace, apply }) => {
    await apply(claim("data") + notes());
    await write(namespace, "monday");
    await user.getByLabel("Show namespace").selectOption(namespace);
    await user.goto("#/volumes");
    const row = user.getByRole("row", { name: /^data / });
    await expect(row).toContainText(/of 32 MiB.*h\d.*h\din sync.*notes/, patient);
    await accessible(user);

    await choose(user, "Actions for data", "Delete");
    await expect(dialog(user)).toContainText("Stop or delete notes first");
    await button(dialog(user), "Close").click();

    await choose(user, "Actions for data", "Take a snapshot");
    await dialog(user).getByLabel("Name").fill("before");
    await submit(user, "Take snapshot");
    await expect(user.getByRole("row", { name: /^before / })).toContainText("Ready", patient);
    await expect(button(user, "Move")).toHaveCount(role === "admin" ? 1 : 0);
    await accessible(user);
    await changeFiles(user, namespace);

    await button(user, "Restore snapshot/before").click();
    await confirmBy(user, "data", "Replace the data");
    await expect(tasks(user)).toContainText(": done", patient);
    await expectNote(namespace, "monday");

    await user.goto(`#/app/${namespace}/Deployment/notes`);
    await user.getByRole("link", { name: "Restore points" }).click();
    await button(user, /^Restore kept/).click();
    await dialog(user).getByLabel(/to confirm/).fill("data");
    await button(dialog(user), "Replace the data").click();
    await expect(tasks(user).getByText(": done")).toHaveCount(2, patient);
    await expectNote(namespace, "tuesday");
    if (role === "admin") await accessible(user);

    await user.goto(`#/volume/${namespace}/data`);
    await button(user, "Grow").click();
    await dialog(user).getByLabel("New size").fill("16Mi");
    await expect(dialog(user)).toContainText("can only grow");
    await dialog(user).getByLabel("New size").fill("48m");
    await submit(user, "Grow");
    await expect(user.getByRole("region", { name: "Details" })).toContainText("48 MiB", patient);

    await user.goto("#/volumes/snapshots");
    await choose(user, "Actions for before", "Delete");
    await confirmBy(user, "before", "Delete");
    await expect(user.getByRole("row", { name: /^before / })).toBeHidden(patient);

    await rookery(`-n ${namespace} delete deployment/notes --cascade=foreground`);
    await user.goto("#/volumes");
    await choose(user, "Actions for data", "Delete");
    await expect(dialog(user)).toContainText("kept for a day");
    await confirmBy(user, "data", "Delete");
    await user.goto("#/volumes/deleted");
    const deleted = user.getByRole("row", { name: /^data deleted/ });
    await expect(deleted).toContainText("23 h more", patient);
    await accessible(user);
    if (role === "member") {
      await expect(user.getByText("An administrator can restore this data")).toBeVisible();
      await expect(user.getByRole("button", { name: /^Restore/ }).or(user.getByRole("link", { name: "Backups" })))
        .toHaveCount(0);
      return;
    }
    await button(deleted, "Restore data").click();
    await expect(dialog(user)).toContainText("This creates the claim data");
    await submit(user, "Restore");
    await expect(tasks(user).getByText(": done")).toHaveCount(3, patient);
    await expectFiles(namespace, "data", "tuesday");
  });
}, "admin");

test("lists the pools with what they are written", async ({ admin }) => {
  await admin.goto("#/volumes/pools");
  const pools = admin.getByRole("table", { name: "Pools" });
  await expect(pools).toContainText("default on h1", patient);
  await expect(pools).toContainText("Written a day");
});

test("moves a volume, puts kept data in the place of new data, and discards that", { tag: "@soak" }, async ({
  admin, namespace, apply,
}) => {
  await apply(claim("data") + notes());
  await write(namespace, "monday");
  await admin.goto(`#/volume/${namespace}/data`);
  await button(admin, "Move").click(patient);
  await expect(dialog(admin)).toContainText(/Pods that restart\s*notes-/);
  const target = await dialog(admin).getByLabel("To", { exact: true }).inputValue();
  await submit(admin, "Move");
  await admin.reload(); // the move does not hang on the page
  await expect(tasks(admin)).toContainText(`is on ${target} now`, patient);
  expect((await volumeOf(namespace))?.peer).toBe(target);
  await expectNote(namespace, "monday");

  await rookery(`-n ${namespace} delete deployment/notes pvc/data`);
  await apply(claim("data") + notes());
  await write(namespace, "new");
  await button(admin, "Restore data").click(patient);
  await expect(dialog(admin)).toContainText("This replaces the files of the claim data");
  await confirmBy(admin, "data", "Replace the data");
  await expect(tasks(admin)).toContainText(/Restore .*: done/, patient);
  await expectNote(namespace, "monday");

  const kept = admin.getByRole("table", { name: "Kept data" });
  await expect(kept.getByRole("row")).toHaveText([/Why/, /^replaced/], patient);
  await choose(admin, "Actions for the kept data", "Discard");
  await confirmBy(admin, "data", "Discard");
  await expect(kept).toBeHidden(patient);
  expect(await rookery(`volumes kept -n ${namespace}`)).toContain("No data");
});

test("backs up, and restores a claim and a deleted namespace", { tag: "@soak" }, async ({ admin, namespace, apply }) => {
  await apply(claim("data") + notes() + "---\n{apiVersion: v1, kind: Secret, metadata: {name: key}, stringData: {a: b}}");
  await write(namespace, "monday");
  await admin.goto("#/volumes/backups");
  await button(admin, "Back up now").click();
  await submit(admin, "Back up");
  const saved = tasks(admin).locator(".note", { hasText: `claim ${namespace}/data` }).locator("span", { hasText: "and was read back" });
  const [name = ""] = /rookery-\S+\.zst\.age/.exec(await saved.innerText(patient)) ?? [];
  await write(namespace, "tuesday");
  await accessible(admin);

  await button(admin, `Download ${name}`).click();
  const downloading = admin.waitForEvent("download");
  await button(dialog(admin), /^Download/).click();
  const { to } = await api<{ to: string }>("GET", "/rookery/v1/backups");
  expect((await readFile(await (await downloading).path())).equals(await readFile(`${to}/${name}`))).toBe(true);

  await button(admin, `Restore from ${name}`).click();
  await dialog(admin).getByLabel("Namespace").selectOption(namespace);
  await expect(dialog(admin)).toContainText("No object is missing", patient);
  await expect(button(dialog(admin), "Restore")).toBeDisabled();
  await dialog(admin).getByRole("link", { name: "Restore points" }).click();
  await admin.getByLabel("Filter restore points").fill(`${namespace} ${name}`);
  await button(admin, /^Restore backup/).click();
  await button(dialog(admin), /^Beside/).click();
  await submit(admin, "Restore");
  await expect(tasks(admin)).toContainText(/data-restored from backup\S+: done/, patient);
  await expectFiles(namespace, "data-restored", "monday");
  await expectNote(namespace, "tuesday");

  await rookery(`delete namespace ${namespace}`);
  await expect.poll(() => rookery(`volumes kept -n ${namespace}`), patient).toContain(`${namespace}/data `);
  await admin.goto("#/volumes/backups");
  await button(admin, `Restore from ${name}`).click();
  await dialog(admin).getByLabel("Namespace").selectOption(namespace);
  await expect(dialog(admin)).toContainText(/newer than this backup.*data as of/, patient);
  await submit(admin, "Restore");
  await expect(tasks(admin)).toContainText(`Namespace ${namespace} is restored`, patient);
  await expectNote(namespace, "monday");
  expect(await api("GET", `/api/v1/namespaces/${namespace}/secrets/key`)).toMatchObject({ data: { a: btoa("b") } });
});

test("a member schedules snapshots, and a viewer is offered no change", { tag: "@soak" }, async ({
  member, viewer, namespace, apply,
}) => {
  await apply(claim("data") + notes());
  await member.goto(`#/volume/${namespace}/data`);
  await button(member, "Schedule").click(patient);
  await dialog(member).getByLabel("Schedule").fill("hourly");
  await button(dialog(member), "Save").click();
  await expect(dialog(member).getByRole("alert")).toContainText("is not like");
  await dialog(member).getByLabel("Schedule").fill("1d keep 7");
  await submit(member, "Save");

  await viewer.goto(`#/volume/${namespace}/data`);
  await expect(viewer.getByRole("table", { name: "Snapshots" })).toContainText(/Scheduled.*Ready/, patient);
  await expect(viewer.getByRole("main").getByRole("button", { name: /Restore|Actions|Grow|Move|Schedule|a snapshot/i }))
    .toHaveCount(0);

  await button(member, "Schedule").click();
  await dialog(member).getByLabel("Schedule").fill("1w keep 1");
  await expect(dialog(member)).toContainText("is deleted for good");
  await confirmBy(member, "data", "Save");
});

test("promotes the copy of a volume that waits", { tag: ["@fault", "@soak"] }, async ({
  admin, namespace, apply, lab,
}) => {
  await apply(claim("data", "rookery.io/failover: wait") + notes("h3"));
  await write(namespace, "monday");
  const written = Date.now();
  await expect.poll(async () => Date.parse((await volumeOf(namespace))?.copies?.[0]?.at ?? ""), patient)
    .toBeGreaterThan(written);
  expect((await volumeOf(namespace))?.peer).toBe("h3");
  await lab("crash", "h3");

  await admin.goto(`#/app/${namespace}/Deployment/notes`);
  await expect(admin.getByText("Unknown", { exact: true }).first()).toBeVisible(patient); // its pod stays: no other could start
  await expect(admin.getByRole("main")).toContainText("the files of its claim data are on h3, which does not answer", patient);
  await expect(button(admin, "Undo the update")).toBeHidden();
  await admin.goto(`#/volume/${namespace}/data`);
  await expect(admin.getByRole("alert").filter({ hasText: "its claim disables failover" })).toBeVisible(patient);
  await accessible(admin);
  await button(admin, "Promote a copy").click();
  await expect(dialog(admin)).toContainText(/with every write that was synced.*Turn h3 off first/);
  await confirmBy(admin, "data", "Promote");
  await expect(tasks(admin)).toContainText("failed over to the copy", patient);
  await expectNote(namespace, "monday");
});
