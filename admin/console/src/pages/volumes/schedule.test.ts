import { expect, test } from "@playwright/test";
import { addressOf, destinationOf } from "./schedule";

test("a destination comes out of the form as it went in", () => {
  for (const address of ["/mnt/a:b", "h2:/mnt/usb disk", "s3://b", "s3://b/p?endpoint=http://nas:9000&region=eu"]) {
    expect(addressOf(destinationOf(address))).toBe(address);
  }
  expect(addressOf({ ...destinationOf("s3://x"), bucket: " s3://b ", endpoint: "s3.example.com " }))
    .toBe("s3://b?endpoint=https://s3.example.com");
});
