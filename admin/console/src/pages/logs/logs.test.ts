import { expect, test } from "@playwright/test";
import type { ContainerStatus, Pod } from "kubernetes-types/core/v1";
import { matcher, pieces, plain, tame } from "./ansi";
import { targetsOf, whyNone } from "./containers";
import { lineAt, rowStarts } from "./layout";
import { limits, makeLine, merge, type Line } from "./lines";
import { Reader } from "./reader";

const origin = { pod: "web", container: "main" };
const texts = (lines: Line[]) => lines.map((line) => line.text);

test("escape sequences become styles or nothing, and other control characters their pictures", () => {
  for (const [raw, want] of [
    ["<b>as it is</b>", "<b>as it is</b>"],
    ["\x1b[1;31mred\x1b[0m plain\r", "red plain"],
    ["\x1b[2K\x1b[1Aup\x1b(B", "up"],
    ["\x1b]8;;https://example.org\x07link\x1b]8;;\x1b\\", "link"],
    ["10%\r20%\x00\tend\x1b", "10% 20%␀\tend␛"],
    ["\x1b[38;5mhalf\x1b[m", "half"],
  ] as const) {
    expect(plain(tame(raw))).toBe(want);
    expect(pieces(tame(raw)).map((piece) => piece.text).join("")).toBe(want);
  }
  expect(pieces("\x1b[1;31mred")).toEqual([{ text: "red", colour: "187, 0, 0", decorations: ["bold"] }]);
});

test("a search is literal, ignores case, and is marked across styles", () => {
  const marked = pieces("\x1b[31mERROR\x1b[0m (a.b) axb (a.b)(a.b)", matcher("(A.b)"));
  expect(marked.filter((piece) => piece.marked).map((piece) => piece.text)).toEqual(["(a.b)", "(a.b)", "(a.b)"]);
  expect(pieces("\x1b[31mERROR\x1b[0m no", matcher("or n")).map((piece) => [piece.text, piece.marked]))
    .toEqual([["ERR", false], ["OR", true], [" n", true], ["o", false]]);
});

test("each line comes once, wherever a request is cut", () => {
  const log = [
    "2026-01-01T00:00:01.5Z a\n", "2026-01-01T00:00:02.25Z same\n", "2026-01-01T00:00:02.25Z same\n",
    "2026-01-01T01:00:02.24+01:00 earlier\n", "2026-01-01T00:00:02.5Z \n", "2026-01-01T00:00:03Z no end",
  ];
  const whole = log.join("");
  for (let cut = 0; cut <= whole.length; cut++) {
    const reader = new Reader(origin);
    expect(reader.begin()).toBeUndefined();
    const first = reader.read(whole.slice(0, cut));
    const since = Date.parse(reader.begin() ?? "1970-01-01");
    const rest = log.filter((line) => Date.parse(line.split(" ")[0] ?? "") >= since).join("");
    const all = merge(first, [...reader.read(rest.slice(0, 30)), ...reader.read(rest.slice(30)), ...reader.end()]);
    expect(texts(all).join(), `cut at ${cut}`).toBe("a,same,same,earlier,,no end");
  }
});

test("a line without an end is cut, and says so", () => {
  const reader = new Reader(origin);
  reader.read("2026-01-01T00:00:01Z ");
  for (let i = 0; i < 100; i++) reader.read("x".repeat(10_000));
  const [line] = texts(reader.read("\n"));
  expect(line).toBe(`${"x".repeat(limits.lineLength)}… (the line is cut here)`);
});

test("lines are merged by time, and the oldest go beyond the limits", () => {
  const at = (...times: number[]) => times.map((time) => makeLine(origin, time, `t${time}`));
  expect(texts(merge(at(1, 4, 5), at(2, 6, 3)))).toEqual(["t1", "t2", "t3", "t4", "t5", "t6"]);
  expect(texts(merge(at(1, 4), at(2, 3), { ...limits, lines: 3 }))).toEqual(["t2", "t3", "t4"]);
  expect(texts(merge(at(1, 4), at(2, 3), { ...limits, characters: 5 }))).toEqual(["t3", "t4"]);
});

test("wrapped lines take as many rows as they are wide", () => {
  const lines = ["", "1234567890", "12345678901", "日本語日本語"].map((text) => makeLine(origin, 0, text));
  expect([...rowStarts(lines, Infinity)]).toEqual([0, 1, 2, 3, 4]);
  const starts = rowStarts(lines, 10);
  expect([...starts]).toEqual([0, 1, 2, 4, 6]);
  expect([-5, 0, 1, 2, 3, 4, 99].map((row) => lineAt(starts, row))).toEqual([0, 0, 1, 2, 2, 3, 3]);
});

test("containers that have a log are read, those that run first", () => {
  const pod = (name: string, status: Partial<ContainerStatus>): Pod => ({
    metadata: { name, uid: name },
    status: { containerStatuses: [{ name: "main", image: "", imageID: "", ready: false, restartCount: 0, ...status }] },
  });
  const ended = { terminated: { exitCode: 1 } };
  const pulling = pod("pulling", { state: { waiting: { reason: "ErrImagePull", message: "no such image" } } });
  const pods = [
    pulling, pod("done", { state: ended }), pod("crashing", { state: { waiting: {} }, lastState: ended }),
    pod("running", { state: { running: {} } }),
  ];
  const all = { pod: "", container: "", previous: false };
  for (const [choice, want] of [
    [{}, ["running", "done", "crashing"]], [{ previous: true }, ["crashing"]],
    [{ pod: "done" }, ["done"]], [{ container: "other" }, []],
  ] as const) {
    expect(targetsOf(pods, { ...all, ...choice }).map((target) => target.pod)).toEqual(want);
  }
  expect(whyNone([pulling], all)).toBe("No container has started yet: no such image");
  const lastState = { terminated: { exitCode: 128, reason: "StartError", message: "no sh" } };
  const unstarted = [pod("unstarted", { state: { waiting: { reason: "CrashLoopBackOff" } }, lastState })];
  expect([targetsOf(unstarted, all), whyNone(unstarted, all)]).toEqual([[], "main could not start: no sh"]);
});
