import type { Page } from "@playwright/test";
import { accessible, api, asEachRole, expect, rookery, test } from "./fixtures";

const sleeper = (name: string) => ({
  name, image: "localhost/busybox:1", command: ["sleep", "999"], env: [{ name: "WHO", value: name }],
});

const createPod = (namespace: string, ...containers: object[]) =>
  api("POST", `/api/v1/namespaces/${namespace}/pods`, {
    metadata: { name: "box" }, spec: { containers, terminationGracePeriodSeconds: 0 },
  });

const screen = (page: Page) => page.locator(".xterm-rows");

async function enter(page: Page, line: string) {
  await expect(screen(page)).toHaveText(/#\s*$/);
  await page.keyboard.insertText(line);
  await page.keyboard.press("Enter");
}

asEachRole(() => {
  test("a shell runs in the chosen container", async ({ user, namespace }) => {
    await createPod(namespace, sleeper("main"), sleeper("side"));
    await user.goto(`#/logs/${namespace}/box`);
    await expect(user.getByText("Running", { exact: true })).toBeVisible();
    await user.getByRole("link", { name: "Shell" }).click();
    await enter(user, "echo $WHO-$((6*7)) '<b>ü</b>' | tr b i");
    await expect(screen(user)).toContainText("main-42 <i>ü</i>");

    await test.step("its keys and its size are the terminal's", async () => {
      await enter(user, "echo $((1+1))sleeps; sleep 999");
      await expect(screen(user)).toContainText("2sleeps");
      await user.keyboard.press("Control+c");
      await enter(user, "echo rows=$(stty size)");
      await expect(screen(user)).toContainText(`rows=${await screen(user).locator("> div").count()} `);
      await user.keyboard.press("Control+k");
      await user.keyboard.press("/");
      await expect(screen(user)).toHaveText(/# \/\s*$/);
      await user.keyboard.press("Backspace");
      await accessible(user);
    });

    await enter(user, "exit 3");
    await expect(user.getByText("The shell has ended with exit code 3.")).toBeVisible();
    await user.getByRole("button", { name: "Open a new shell" }).click();
    await expect(user.getByText("Connected to main")).toBeVisible();
    await user.getByRole("combobox", { name: "Container" }).selectOption("side");
    await expect(user.getByText("Connected to side")).toBeVisible();
    await enter(user, "echo $WHO-$((6*7))");
    await expect(screen(user)).toContainText("side-42");
    await user.keyboard.press("Shift+Tab");
    await expect(user.getByRole("combobox", { name: "Container" })).toBeFocused();

    await test.step("leaving the page ends it", async () => {
      await user.getByRole("link", { name: "Logs", exact: true }).click();
      await expect.poll(() => rookery(`-n ${namespace} exec box -c side -- ps -o comm`)).not.toMatch(/^sh$/m);
    });
  });
});

test("it says why there is no shell", { tag: "@soak" }, async ({ admin, viewer, namespace }) => {
  await createPod(namespace, { name: "hello", image: "localhost/hello:1", args: ["serve"] });
  await viewer.goto(`#/shell/${namespace}/box`);
  await expect(viewer.getByText("A shell needs create pods/exec.")).toBeVisible();
  await admin.goto(`#/shell/${namespace}/box`);
  await expect(admin.getByText(`rookery -n ${namespace} debug -it box --image busybox --target hello`)).toBeVisible();
  await accessible(admin);
  await rookery(`-n ${namespace} debug box --image localhost/busybox:1 --target hello -c tools -- sleep 999`);
  await admin.getByRole("combobox", { name: "Container" }).selectOption("tools");
  await enter(admin, "ps");
  await expect(screen(admin)).toContainText("/hello serve");
});
