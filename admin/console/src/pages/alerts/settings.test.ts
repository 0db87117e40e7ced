import { expect, test } from "@playwright/test";
import { parse } from "yaml";
import { secretKeys, withoutReceiver, withReceiver, type Draft } from "./settings";

const draft: Draft = {
  kind: "webhook", name: "chat", severity: "warning", url: "https://chat.example/hook", token: "", site: "",
  chat: "-100", user: "key", room: "!a:example.org",
  server: "smtp.example:587", from: "r@example.org", to: "a@example.org, b@example.org", username: "", password: "",
};
const before = "# by hand\nsite: bakery\nreceivers:\n- name: phone\n  ntfy: {url: {secretKey: chat-url}}\n";

test("the first receiver has its address in the Secret", () => {
  const { text, secrets } = withReceiver("", draft, []);
  expect(parse(text))
    .toEqual({ receivers: [{ name: "chat", severity: "warning", webhook: { url: { secretKey: "chat-url" } } }] });
  expect(secrets).toEqual({ "chat-url": draft.url });
});

test("another one keeps the comments, and the keys of others", () => {
  const { text, secrets } = withReceiver(before, draft, ["chat-url-2"]);
  expect(text).toContain("# by hand");
  expect(Object.keys(secrets)).toEqual(["chat-url-3"]);
  expect(secretKeys(text)).toEqual(["chat-url", "chat-url-3"]);
});

test("mail has only its own fields, and a name stays text", () => {
  const { text, secrets } = withReceiver("", { ...draft, kind: "mail", name: "no" }, []);
  expect(parse(text, { version: "1.1" }))
    .toMatchObject({ receivers: [{ name: "no", mail: { to: ["a@example.org", "b@example.org"] } }] });
  expect(secrets).toEqual({});
});

test("a service has its own field, as text or in the Secret", () => {
  for (const [kind, own] of [
    ["telegram", { chat: "-100" }], ["pushover", { user: { secretKey: "chat-user" } }], ["matrix", { room: draft.room }],
  ] as const) {
    expect(parse(withReceiver("", { ...draft, kind }, []).text))
      .toEqual({ receivers: [{ name: "chat", severity: "warning", [kind]: { url: { secretKey: "chat-url" }, ...own } }] });
  }
});

test("editing changes only what is filled in", () => {
  const phone: Draft = { ...draft, kind: "ntfy", name: "phone", url: "", token: "new", site: "home" };
  expect(() => withReceiver(before, phone, [])).toThrow("named phone already");
  expect(() => withReceiver(before, { ...phone, name: "gone", editing: true }, [])).toThrow("no gone any more");
  const ntfy = { url: { secretKey: "chat-url" }, token: { secretKey: "phone-token" } };
  expect(parse(withReceiver(before, { ...phone, editing: true }, []).text))
    .toEqual({ site: "home", receivers: [{ name: "phone", severity: "warning", ntfy }] });
});

test("removing", () => {
  const { text } = withReceiver(before, { ...draft, kind: "heartbeat" }, []);
  expect(text).toContain("interval: 1m");
  expect(() => withReceiver(text, { ...draft, kind: "heartbeat" }, [])).toThrow("already");
  expect(secretKeys(withoutReceiver(text, "phone") ?? "")).toEqual(["heartbeat-url"]);
  expect(secretKeys(withoutReceiver(text, undefined) ?? "")).toEqual(["chat-url"]);
  expect(withoutReceiver(before, "phone")).toBeNull();
  expect(() => withoutReceiver(before, "chat")).toThrow("no receiver chat");
});
