import { expect, test } from "@playwright/test";
import { expansionOf, literal, readEnv } from "./variables";

test("a value with $ says what the container gets", () => {
  expect(expansionOf(literal("pa$$w$(HOME)"))).toMatch(/gets pa\$\$w\$\(HOME\)$/);
  expect(expansionOf("http://$(HOST)")).toContain("$(HOST) becomes");
  expect(expansionOf("5$ or $x")).toBe(false);
});

test("a .env file is read whole or not at all", () => {
  const text = `# mail\r\nA=1 # one\n\nexport B = "two\nlines \\"q\\"\\n" # c\nC='a # b'\nD=\nE=x=y#z\n`;
  expect(readEnv(text).map(({ name, value }) => [name, value]))
    .toEqual([["A", "1"], ["B", 'two\nlines "q"\n'], ["C", "a # b"], ["D", ""], ["E", "x=y#z"]]);
  expect(() => readEnv("A=1\n\nwhat\n")).toThrow("line 3");
});
