import { expect, test } from "@playwright/test";
import { expansionOf, fromField, literal, readEnv, toField } from "./variables";

test("a value with $ says what the container gets", () => {
  expect(expansionOf(literal("pa$$w$(HOME)"))).toMatch(/gets \$\(HOME\)$/);
  expect(expansionOf("http://$(HOST)")).toContain("$(HOST) becomes");
  expect(expansionOf("5$ or $x")).toBe(false);
});

test("a $ in a field is text, except in a reference", () => {
  const specs = { pa$$word: "pa$$$word", "5$": "5$", "$$(": "$$$$(", "$(HOST)$$(HOST)": "$(HOST)$$(HOST)", "$(kill $$)": "$$(kill $$$)" };
  for (const [typed, spec] of Object.entries(specs)) expect([fromField(typed), toField(spec)]).toEqual([spec, typed]);
  expect(["pa$$word", "$(kill $$)"].map(toField)).toEqual(["pa$word", "$(kill $$)"]);
});

test("a .env file is read whole or not at all", () => {
  const text = `# mail\r\nA=1 # one\n\nexport B = "two\nlines \\"q\\"\\n" # c\nC='a # b'\nD=\nE=x=y#z\n`;
  expect(readEnv(text).map(({ name, value }) => [name, value]))
    .toEqual([["A", "1"], ["B", 'two\nlines "q"\n'], ["C", "a # b"], ["D", ""], ["E", "x=y#z"]]);
  expect(() => readEnv("A=1\n\nwhat\n")).toThrow("line 3");
});

test("a .env file refers to its earlier lines, as in Compose", () => {
  const lines = ["PORT=80", "A=nas:${PORT}/$PORT", 'B="$$argon2id$$v \\$PORT"', "C='$$ $PORT'", "D=${NONE:-x}${PORT:-y}", "E=pa$word"];
  expect(readEnv(lines.join("\n")).map(({ value }) => value)).toEqual(["80", "nas:80/80", "$argon2id$v $PORT", "$$ $PORT", "x80", "pa$word"]);
});
