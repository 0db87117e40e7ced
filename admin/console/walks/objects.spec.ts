import type { Page } from "@playwright/test";
import { accessible, api, asEachRole, expect, test } from "./fixtures";

const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });

const service = (labels = "{}") => `
apiVersion: v1
kind: Service
metadata: {name: web, labels: ${labels}}
spec: {ports: [{port: 80}]}
`;

/** Replaces a word in the editor by its own search. */
async function replace(page: Page, old: string, text: string) {
  await page.getByRole("textbox", { name: "YAML" }).press("ControlOrMeta+f");
  await page.getByRole("textbox", { name: "Find" }).fill(old);
  await page.getByRole("textbox", { name: "Replace" }).fill(text);
  await button(page, "replace all").click();
  await button(page, "close").click();
}

asEachRole(() => {
  test("an object is found by its kind, edited beside somebody else, and deleted", { tag: "@soak" }, async ({
    user, namespace, apply,
  }) => {
    await apply(service("{team: red, compose.rookery.io/project: shop}"));
    const path = `/api/v1/namespaces/${namespace}/services/web`, dialog = user.getByRole("dialog");
    await user.goto("#/objects");
    await user.getByLabel("Filter kinds").fill("svc");
    await accessible(user);
    await user.getByRole("link", { name: "Service svc" }).click();
    await user.getByRole("searchbox", { name: /^Filter \d+/ }).fill(namespace);
    await expect(user.getByRole("row", { name: /web/ })).toContainText("80/TCP");
    await accessible(user);
    await user.getByRole("link", { name: "web" }).click();
    await button(user, "Edit").click();
    await expect(user.getByText("Managed by the Compose project shop")).toBeVisible();

    await replace(user, "sessionAffinity", "sessionAffinty");
    await button(user, "Review changes").click();
    await expect(dialog).toContainText('unknown field "spec.sessionAffinty"');
    await button(user, "Cancel").click();
    await replace(user, "sessionAffinty", "sessionAffinity");
    await replace(user, "team: red", "team: blue");
    await user.keyboard.press("Escape");
    await user.keyboard.press("Tab");
    await expect(user.getByRole("textbox", { name: "YAML" })).not.toBeFocused();

    await button(user, "Review changes").click();
    await expect(dialog.getByRole("insertion")).toHaveText(/team: blue/);
    await api("PATCH", path, { metadata: { labels: { team: "green", theirs: "kept" } } });
    await button(user, "Save").click();
    await expect(dialog).toContainText("Nothing was saved");
    await expect(dialog).toContainText("metadata.labels.team");
    await expect(button(user, "Save")).toBeDisabled();
    await accessible(user);
    await user.getByLabel("Replace their values with mine").check();
    await api("PATCH", `${path}/status`, {
      status: {
        conditions: [
          { type: "Seen", status: "True", reason: "Walk", message: "", lastTransitionTime: "2026-01-01T00:00:00Z" },
        ],
      },
    });
    await button(user, "Save").click();
    await expect(dialog).toBeHidden();
    expect(await api("GET", path)).toMatchObject({
      metadata: { labels: { team: "blue", theirs: "kept" } }, status: { conditions: [{ type: "Seen" }] },
    });

    await api("POST", `/api/v1/namespaces/${namespace}/events`, {
      metadata: { name: "seen" }, involvedObject: {
        kind: "Service", namespace, name: "web",
      }, reason: "Seen", message: "<i>by a walk</i>",
    });
    await user.getByRole("link", { name: "Events" }).click();
    await expect(user.getByRole("table")).toContainText("<i>by a walk</i>");
    await button(user, "Delete").click();
    await dialog.getByRole("button", { name: "Delete" }).click();
    await expect(user).toHaveURL(/#\/objects\/services$/);
    await expect(api("GET", path)).rejects.toThrow("404");
  });
});

test("a viewer is offered only the kinds that it may list, and no change", { tag: "@soak" }, async ({
  viewer, namespace, apply,
}) => {
  await apply(service());
  await viewer.goto("#/objects");
  await expect(viewer.getByRole("link", { name: "Service svc" })).toBeVisible();
  await expect(viewer.getByRole("link", { name: /^(Secret|Node no)$/ })).toHaveCount(0);
  await viewer.goto(`#/object/${namespace}/services/web`);
  await expect(viewer.getByRole("textbox", { name: "YAML" })).toContainText("port: 80");
  await expect(viewer.getByRole("button", { name: /Edit|Delete/ })).toHaveCount(0);
});
