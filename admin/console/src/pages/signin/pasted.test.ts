import { expect, test } from "@playwright/test";
import { tokenIn } from "./pasted";

test("finds the token in what was pasted", () => {
  for (const pasted of ["a.b-c", " a.b-c\n", "a.\n b-c", "Bearer a.b-c", "https://[fd00::1]:6443/console/#link=a.b-c"]) {
    expect(tokenIn(pasted), pasted).toBe("a.b-c");
  }
});

test("says what is no token", () => {
  expect(() => tokenIn("rk1.a.b.c")).toThrow(/joins a machine/);
  expect(() => tokenIn("eyJhbGciOi…")).toThrow(/not a token/);
  expect(() => tokenIn("  ")).toThrow(/not a token/);
});
