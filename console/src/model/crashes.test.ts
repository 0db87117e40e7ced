import { expect, test } from "@playwright/test";
import { crashesLink } from "./links";

test("an undone revision leads to the application that crashed", () => {
  const undone = "Source a/git has undone main@5992ee1: Deployment a/blog: pod blog-7: container c exits with code 1";
  expect(crashesLink(undone + ": see `rookery crashes -n a`")).toBe("#/app/a/Deployment/blog");
  expect(crashesLink(undone)).toBeUndefined();
});
