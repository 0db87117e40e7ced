import { expect, test } from "@playwright/test";
import { blank, requestOf, unpacked } from "./repository";

test("a pasted address and token are taken as they are meant", () => {
  for (const [address, url] of Object.entries({
    " example.org/me/site/tree/main": "https://example.org/me/site", "nas:3000/site": "https://nas:3000/site",
    "http://nas/site": "http://nas/site", "git@nas:me/site": "git@nas:me/site",
  })) expect(unpacked({ ...blank, address }).address).toBe(url);
  expect(requestOf({ ...blank, password: "token " }, "site", {}).secret).toEqual({ password: "token" });
});
