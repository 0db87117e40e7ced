import { expect, test } from "@playwright/test";
import { imageError, withoutPull } from "./images";

test("only what can be the name of an image passes", () => {
  const good = ["nginx", "localhost/a_b:V1.2", "Reg.example:5000/a/b", "[fd77::1]:5000/a:1", `a:1@sha256:${"0".repeat(64)}`];
  expect(good.filter(imageError)).toEqual([]);
  const bad = ["Nginx", "nginx:", "docker run nginx", "https://ghcr.io/a", "a@12"];
  expect(bad.filter(imageError)).toEqual(bad);
  expect(withoutPull("docker pull nginx:1.27")).toBe("nginx:1.27");
});
