import { accessible, expect, peers, test } from "./fixtures";
import { archiveOf } from "./harness/registry";

test("loads an image, and shows where it is and what uses it", { tag: "@soak" }, async ({ admin, namespace, apply }) => {
  const image = `localhost/${namespace}:1`, load = admin.getByRole("button", { name: "Load", exact: true });
  await admin.getByRole("link", { name: "Images" }).click();
  await admin.getByRole("button", { name: "Load an archive" }).click();
  const archive = admin.getByLabel("Archive", { exact: true });
  await archive.setInputFiles({ name: "a.txt", mimeType: "text/plain", buffer: Buffer.from("no image") });
  await load.click();
  await expect(admin.getByRole("alert")).toContainText("is not an image archive");
  await accessible(admin);
  await archive.setInputFiles(await archiveOf(image, namespace));
  await load.click();
  const row = admin.getByRole("row").filter({ hasText: image });
  await expect(row).toContainText(`MiB${peers().join(", ")}Nothing`);
  await apply(`{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: web, image: "${image}", args: [serve]}]}}`);
  await expect(row.getByRole("link")).toHaveAttribute("href", `#/app/${namespace}/Pod/web`, { timeout: 90_000 });
  await accessible(admin);
  await admin.getByLabel("Image, machine or application").fill(namespace);
  await expect(admin.getByRole("row")).toHaveCount(2);
});
