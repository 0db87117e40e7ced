import { expect, test, type Page } from "@playwright/test";
import axe from "axe-core";

const phone = { width: 375, height: 740 };

/** Ends transitions, in the middle of which colours and sizes are neither the old nor the new. */
const settle = (page: Page) => page.evaluate(async () => {
  await new Promise(requestAnimationFrame);
  for (const animation of document.getAnimations()) {
    if (animation.effect?.getComputedTiming().endTime !== Infinity) animation.finish();
  }
});

async function violations(page: Page, colorScheme: "light" | "dark", options: axe.RunOptions): Promise<string[]> {
  await page.emulateMedia({ colorScheme });
  await settle(page);
  return page.evaluate(async (given) => {
    const found = await (window as unknown as { axe: typeof axe }).axe.run(document, given);
    return found.violations
      .filter(({ impact }) => impact === "serious" || impact === "critical")
      .flatMap(({ id, nodes }) => nodes.map((n) => `${id}: ${n.html.slice(0, 200)}\n${n.failureSummary ?? ""}`));
  }, { ...options, preload: false, resultTypes: ["violations"] } satisfies axe.RunOptions);
}

/** What sticks out of the window: the page itself, or an open dialog. */
const overflowing = (page: Page) => page.evaluate(() => {
  const { scrollWidth, clientWidth } = document.documentElement;
  const suspects = [...document.querySelectorAll(scrollWidth > clientWidth ? "body *" : "dialog[open]")];
  const wide = suspects.filter((element) => element.getBoundingClientRect().right > clientWidth + 1);
  const named = wide.slice(0, 5).map((element) => `${element.localName}.${element.getAttribute("class") ?? ""}`);
  return scrollWidth > clientWidth ? [`the page is ${String(scrollWidth)} px wide`, ...named] : named;
});

/**
 * Checks the page as it is now: axe-core finds nothing serious or critical, in light and in dark, and it is no wider
 * than a phone. A finding fails the test, which goes on.
 */
export const accessible = (page: Page) => test.step("accessible", async () => {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  expect.soft(await violations(page, "dark", { runOnly: ["color-contrast"] }), "axe-core, dark").toEqual([]);
  expect.soft(await violations(page, "light", {}), "axe-core, light").toEqual([]);
  const before = page.viewportSize();
  await page.setViewportSize(phone);
  await settle(page);
  await expect.configure({ soft: true }).poll(() => overflowing(page), { message: "on a phone", timeout: 5000 })
    .toEqual([]);
  if (before) await page.setViewportSize(before);
}, { box: true });
