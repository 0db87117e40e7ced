import { defineConfig } from "@playwright/test";

// docs/lab.md says how to run these. test/console runs "faults" after the others, on the same lab.
export default defineConfig({
  outputDir: "../../bin/tests/console",
  fullyParallel: true,
  workers: 2,
  reporter: "list",
  // For a machine that runs other labs meanwhile.
  timeout: 180_000,
  expect: { timeout: 45_000 },
  use: {
    baseURL: "https://10.77.0.1:6443/console/",
    ignoreHTTPSErrors: true,
    launchOptions: { executablePath: "/usr/bin/chromium", args: ["--no-proxy-server", "--disable-gpu"] },
    viewport: { width: 1280, height: 800 },
    contextOptions: { reducedMotion: "reduce" },
    locale: "en-GB",
    timezoneId: "UTC",
    actionTimeout: 45_000,
    screenshot: "only-on-failure",
  },
  projects: [
    { name: "units", testDir: "src", testMatch: "*.test.ts" },
    { name: "walks", testDir: "walks", testMatch: "*.spec.ts", grepInvert: /@fault/ },
    { name: "faults", testDir: "walks", testMatch: "*.spec.ts", grep: /@fault/, workers: 1, timeout: 360_000 },
    { name: "bench", testDir: "walks", testMatch: "*.bench.ts" },
  ],
});
