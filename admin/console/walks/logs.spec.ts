import type { Page } from "@playwright/test";
import { readFile } from "node:fs/promises";
import { accessible, api, asEachRole, expect, rookery, signInByToken, test, token } from "./fixtures";

const container = (name: string, script: string) => ({ name, image: "localhost/busybox:1", command: ["sh", "-c", script] });

const createPod = (namespace: string, name: string, ...containers: object[]) =>
  api("POST", `/api/v1/namespaces/${namespace}/pods`, {
    metadata: { name }, spec: { containers, terminationGracePeriodSeconds: 0 },
  });

const search = (page: Page) => page.getByRole("searchbox", { name: "Search the log" });

const texts = (page: Page) => page.getByRole("log").locator(".log-text");

/** The lines of the file that "Download" saves. */
async function downloaded(page: Page): Promise<string[]> {
  const [file] = await Promise.all([page.waitForEvent("download"), page.getByRole("button", { name: "Download" }).click()]);
  return (await readFile(await file.path(), "utf8")).trimEnd().split("\n");
}

const chatty = String.raw`
  printf '\033[31mERROR\033[0m <img src=x onerror=alert(1)> from %s\n' $HOSTNAME
  n=0; while sleep 0.5; do echo "tick $((n += 1))"; done`;

asEachRole(() => {
  test("all pods of an application are in one stream", async ({ user, namespace }) => {
    const deployments = `/apis/apps/v1/namespaces/${namespace}/deployments`;
    const labels = { app: "web" };
    const spec = { terminationGracePeriodSeconds: 1, containers: [container("web", chatty)] };
    const template = { metadata: { labels }, spec };
    await api("POST", deployments, { metadata: { name: "web" }, spec: { selector: { matchLabels: labels }, template } });
    await user.goto(`#/app/${namespace}/Deployment/web/logs`);
    await expect(texts(user).filter({ hasText: "tick 2" }).first()).toBeVisible();

    await test.step("a pod that comes is added, and its text stays text", async () => {
      await api("PATCH", `${deployments}/web`, { spec: { replicas: 2 } });
      await search(user).fill("error <IMG");
      await expect(texts(user)).toHaveText(Array(2).fill(/^ERROR <img src=x onerror=alert\(1\)> from web-/));
      const colours = await user.locator(".log-origin").evaluateAll((all) => all.map((e) => getComputedStyle(e).color));
      expect(new Set(colours).size).toBe(2);
      await search(user).fill("from");
      await expect(texts(user).first().getByText("ERROR", { exact: true })).toHaveAttribute("style", /187, 0, 0/);
      await accessible(user);
    });

    await test.step("the lines of pods that go stay, in the order of time", async () => {
      await search(user).fill("tick 3");
      await expect(texts(user).filter({ hasText: /^tick 3$/ })).toHaveCount(2);
      await search(user).clear();
      await api("PATCH", `${deployments}/web`, { spec: { replicas: 0 } });
      await expect(user.getByRole("combobox", { name: "Pod" })).toBeHidden();
      const lines = await downloaded(user);
      const times = lines.map((line) => line.split(" ")[0]);
      expect(times).toEqual([...times].sort());
      expect(lines.filter((line) => /^\S+ web-\S+\/web ERROR <img/.test(line))).toHaveLength(2);
    });
  });

  test("a log goes on through a restart, and has the lines before it", { tag: "@soak" }, async ({ user, namespace }) => {
    const script = `
      if [ -e /run/seen/it ]; then echo second run; sleep 999; fi
      echo first run; until [ -e /run/seen/it ]; do sleep 0.2; done; printf dying; sleep 2; exit 1`;
    await user.goto(`#/logs/${namespace}/crasher`);
    await expect(user.getByText("There is no such pod")).toBeVisible();
    await api("POST", `/api/v1/namespaces/${namespace}/pods`, {
      metadata: { name: "crasher" },
      spec: {
        terminationGracePeriodSeconds: 0, volumes: [{ name: "seen", emptyDir: {} }],
        containers: [{ ...container("main", script), volumeMounts: [{ name: "seen", mountPath: "/run/seen" }] }],
      },
    });
    await expect(texts(user)).toHaveText(["first run"]);
    await rookery(`-n ${namespace} exec crasher -- touch /run/seen/it`);
    await expect(texts(user)).toHaveText(["first run", "dying", "second run"]);
    await user.getByRole("button", { name: "Before the last restart" }).click();
    await expect(texts(user)).toHaveText(["first run", "dying"]);
    await api("DELETE", `/api/v1/namespaces/${namespace}/pods/crasher`);
    await expect(user.getByText("Deleted")).toBeVisible();
    await expect(texts(user)).toHaveText(["first run", "dying"]);
  });
});

test("a viewer searches, scrolls and downloads 100,000 lines", { tag: "@soak" }, async ({ viewer, namespace }) => {
  const script = "seq 100000; until [ -e /go ]; do sleep 0.2; done; seq 100001 100500; sleep 999";
  await createPod(namespace, "busy", container("main", script), container("side", "echo beside; sleep 999"));
  await viewer.goto(`#/logs/${namespace}/busy?container=main`);
  await viewer.getByLabel("How far back").selectOption("100000");
  await expect(viewer.getByText("100,000 lines", { exact: true })).toBeVisible();
  await expect(texts(viewer).last()).toHaveText("100000");
  await expect(texts(viewer).last()).toBeInViewport();
  expect(await texts(viewer).count()).toBeLessThan(200);
  await expect(viewer.getByRole("link", { name: "Shell" })).toBeHidden();

  await search(viewer).fill("54321");
  await expect(texts(viewer)).toHaveText(["54321"]);
  await viewer.getByRole("button", { name: "Show in context" }).click();
  const neighbour = texts(viewer).filter({ hasText: "54322" });
  await expect(neighbour).toBeInViewport();
  await viewer.getByRole("button", { name: "Wrap lines" }).click();
  await viewer.getByRole("button", { name: "Times" }).click();
  await expect(viewer.getByRole("log").locator("time")).toHaveCount(0);

  await test.step("new lines move nothing while it does not follow; then the oldest go", async () => {
    await rookery(`-n ${namespace} exec busy -c main -- touch /go`);
    await expect(viewer.getByText("500 new")).toBeVisible();
    await expect(neighbour).toBeInViewport();
    await viewer.getByRole("button", { name: "Follow" }).click();
    await expect(texts(viewer).filter({ hasText: "100500" })).toBeInViewport();
    await expect(viewer.getByText("older ones were dropped")).toBeVisible();
    const numbers = (await downloaded(viewer)).map((line) => Number(line.split(" ")[1]));
    expect([numbers.length, numbers.findIndex((n, i) => n !== 501 + i)]).toEqual([100_000, -1]);
  });

  await viewer.getByRole("log").press("Home");
  await expect(texts(viewer).first()).toHaveText("501");
  await expect(viewer.getByRole("button", { name: "Follow" })).toHaveAttribute("aria-pressed", "false");
  await search(viewer).clear();
  await viewer.getByRole("combobox", { name: "Container" }).selectOption("side");
  await expect(texts(viewer)).toHaveText(["beside"]);
});

test("it says why there is no log", { tag: "@soak" }, async ({ admin, page, namespace }) => {
  await createPod(namespace, "absent", { name: "main", image: "localhost/absent:1", imagePullPolicy: "Never" });
  await admin.goto(`#/logs/${namespace}/absent`);
  await expect(admin.getByRole("log")).toHaveText(/No container has started yet: .*localhost\/absent:1/);
  await accessible(admin);

  await api("POST", `/apis/rbac.authorization.k8s.io/v1/namespaces/${namespace}/roles`, {
    metadata: { name: "pods" }, rules: [{ apiGroups: [""], resources: ["pods"], verbs: ["get", "list", "watch"] }],
  });
  await signInByToken(page, await token(namespace, "pods", "Role"));
  await page.goto(`#/logs/${namespace}/absent`);
  await expect(page.getByText("Reading logs needs get pods/log.")).toBeVisible();
});

test("no line is lost or repeated when a daemon is killed", { tag: ["@fault", "@soak"] }, async ({
  admin, lab, namespace,
}) => {
  await api("POST", `/api/v1/namespaces/${namespace}/pods`, {
    metadata: { name: "counter" },
    spec: {
      nodeName: "h2", terminationGracePeriodSeconds: 0, tolerations: [{ operator: "Exists" }], // however slow the restart
      containers: [container("main", "n=0; while sleep 0.1; do echo $((n += 1)); done")],
    },
  });
  await admin.goto(`#/logs/${namespace}/counter`);
  await expect(texts(admin).first()).toHaveText("1");
  await lab("kill", "h2");
  const trouble = admin.getByText("The log of counter cannot be read");
  await expect(trouble).toBeVisible();
  const before = (await downloaded(admin)).length;
  await lab("start", "h2");
  await expect(trouble).toBeHidden();
  await expect.poll(async () => Number(await texts(admin).last().textContent())).toBeGreaterThan(before + 5);
  const numbers = (await downloaded(admin)).map((line) => Number(line.split(" ")[1]));
  expect(numbers).toEqual(numbers.map((_, i) => i + 1));
});
