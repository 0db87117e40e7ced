import { expect, test } from "@playwright/test";
import { days, within } from "./problems";

test("a problem is on each day that it lasted into, the gravest first", () => {
  const at = (day: number, hour: number) => new Date(2026, 2, day, hour).toISOString();
  const history = [
    { what: "over midnight", do: "", since: at(27, 23), ended: at(28, 1) },
    { what: "lasting", do: "", since: at(28, 12), severity: "critical" as const },
  ];
  expect(days(history, 4, new Date(at(29, 8))).map((day) => day.problems.map((p) => p.what)))
    .toEqual([[], ["over midnight"], ["lasting", "over midnight"], ["lasting"]]);
});

test("a machine's problem concerns every namespace", () => {
  const all = ["shop", "home", undefined]
    .map((namespace) => ({ what: namespace ?? "site", do: "", object: { kind: "", name: "", namespace } }));
  expect(within("shop", all).map((p) => p.what)).toEqual(["shop", "site"]);
  expect(within("", all)).toEqual(all);
});
