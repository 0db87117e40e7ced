import { expect, test } from "@playwright/test";
import { news } from "./news";
import type { Task } from "./types";

const minute = (n: number) => Date.UTC(2026, 0, 1, 12, n);
const task = (id: string, ended?: number, more: Partial<Task> = {}): Task =>
  ({ id, title: id, user: "admin", started: "", lines: [], ended: ended === undefined ? ended : new Date(minute(ended)).toISOString(), ...more });
const shown = (tasks: Task[], past: string[], now: number) => news(tasks, past, minute(now)).map(({ id }) => id);

test("a task that ends beside a later one is seen to end", () => {
  expect(shown([task("later", 3), task("earlier", 2)], [], 4)).toEqual(["later", "earlier"]);
  expect(shown([task("later"), task("earlier", 2)], [], 4)).toEqual(["later", "earlier"]);
});

test("of the successes from before the page was opened, the one that ended last is shown for a while", () => {
  const tasks = [task("short", 1), task("long", 2)], past = ["short", "long"];
  expect(shown(tasks, past, 4)).toEqual(["long"]);
  expect(shown(tasks, past, 13)).toEqual([]);
});

test("failures and notes stay", () => {
  const tasks = [task("failed", 1, { error: "no" }), task("noted", 1, { notes: ["mind"] }), task("done", 2)];
  expect(shown(tasks, ["failed", "noted", "done"], 600)).toEqual(["failed", "noted"]);
});
