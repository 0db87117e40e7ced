import { expect, test } from "@playwright/test";
import { setClock, toPeerTime } from "./clock";

test("the clock is corrected by no more than an answer proves", () => {
  const noon = Date.UTC(2027, 2, 1, 12), date = new Date(noon).toUTCString(), hour = 3_600_000;
  const ahead = (header: string | null, sent: number, takes: number) => {
    setClock(header, sent, sent + takes);
    return toPeerTime(0);
  };
  expect(ahead(date, noon + 700, 10), "a right clock").toBe(0);
  expect(ahead(date, noon - 9000, 20_000), "a slow answer").toBe(0);
  expect(ahead(date, noon - hour, 10), "a browser that is behind").toBe(hour - 10);
  expect(ahead(null, noon, 10), "no header").toBe(hour - 10);
  expect(ahead(date, noon + hour, 10), "a browser that is ahead").toBe(1000 - hour);
});
