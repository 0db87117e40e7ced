// For `make bench BENCH=console`, which makes the pods and reads the figures.
import { writeFile } from "node:fs/promises";
import { api, expect, test } from "./fixtures";

const { ROOKERY_FIGURES: file = "", ROOKERY_PODS: pods = "" } = process.env;

/**
 * Runs in the page, before its own scripts. It marks the frame that has the verdict, machines and applications, and the
 * one that has taken in all pods.
 */
function markWhenShown() {
  const shown = ["[aria-label=Summary] h2", "a[href^='#/machine/']", "[aria-label=Applications] tbody tr"];
  for (const [mark, parts] of Object.entries({ shown, complete: [...shown, "[aria-label=Applications] [aria-busy=false]"] })) {
    const observer = new MutationObserver(() => {
      if (!parts.every((selector) => document.querySelector(selector))) return;
      observer.disconnect();
      requestAnimationFrame(() => setTimeout(() => performance.mark(mark)));
    });
    observer.observe(document, { childList: true, subtree: true, attributeFilter: ["aria-busy"] });
  }
}

test("the first page", async ({ admin, browser }) => {
  test.skip(!file, "make bench runs this");
  expect((await api<{ items: unknown[] }>("GET", "/api/v1/pods")).items.length).toBeGreaterThanOrEqual(Number(pods));
  const storageState = await admin.context().storageState();
  await admin.close();
  const figures = { shown: [] as number[], complete: [] as number[], bytes: [] as number[] };
  for (let run = 0; run < 5; run++) {
    const context = await browser.newContext({ storageState }); // with an empty cache
    const page = await context.newPage();
    await page.addInitScript(markWhenShown);
    await page.goto("#/");
    for (const mark of ["shown", "complete"] as const) {
      const at = await page.waitForFunction((name) => performance.getEntriesByName(name)[0]?.startTime, mark, { polling: 500 });
      figures[mark].push(Number(await at.jsonValue()));
    }
    figures.bytes.push(await page.evaluate(async () => {
      await document.fonts.ready;
      return (performance.getEntries() as PerformanceResourceTiming[])
        .filter(({ name }) => name.startsWith(`${location.origin}/console/`))
        .reduce((sum, { encodedBodySize }) => sum + encodedBodySize, 0);
    }));
    await context.close();
  }
  await writeFile(file, JSON.stringify(figures));
});
