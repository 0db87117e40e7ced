import { expect, test } from "@playwright/test";
import { bytes, cores, duration, load, quantity } from "./format";

test("numbers as people read them", () => {
  expect([0, 1023, 1536, 10 * 2 ** 30].map(bytes)).toEqual(["0 B", "1023 B", "1.5 KiB", "10 GiB"]);
  expect([0.0007, 0.25, 1, 1.54].map(cores)).toEqual(["0.7m", "250m", "1 core", "1.5 cores"]);
  expect([load(0), load(0.0002), load(0.0008), load(1.54), load(1, 4)]).toEqual(["0 %", "< 0.1 %", "0.1 %", "154 %", "25 %"]);
  expect([-3, 99, 100, 7200, 172_800].map(duration)).toEqual(["0 s", "99 s", "1 min", "2 h", "2 d"]);
});

test("quantities", () => {
  expect(["500m", "2Gi", "1e3", "1E", ".5"].map(quantity)).toEqual([0.5, 2 ** 31, 1000, 1e18, 0.5]);
  for (const wrong of ["", "2 GB", "2gi", "1,5", "Mi"]) expect(quantity(wrong), wrong).toBeUndefined();
});
