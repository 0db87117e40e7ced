import { expect, test } from "@playwright/test";
import { outline, scale } from "./curve";

test("a graph has gaps where nothing was measured", () => {
  expect(outline([0, 10, null, 5, null], 10).line).toBe("M0.0,100.0L25.0,0.0h0M75.0,50.0h0");
  expect(outline([0, 0], 0).line).toBe("M0.0,100.0L100.0,100.0h0");
});

test("a young application fills its graph, and a limit is its top only when it is near", () => {
  const young = { values: [...Array<null>(200).fill(null), ...Array<number>(20).fill(10)], now: 10 };
  expect(scale(young).values).toHaveLength(21);
  expect([scale(young, 20).top, scale(young, 100).top, scale(young, 5).top]).toEqual([20, 12, 12]);
});

test("a graph ends at the figure above it", () => {
  expect(scale({ values: [1, 1], now: 5 })).toEqual({ values: [1, 1, 5], top: 6 });
});
