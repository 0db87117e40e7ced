import { expect, test } from "@playwright/test";
import { entriesOf, keyError, valuesOf } from "./entries";
import { usesOfPod } from "../../model/uses";

const base64 = (bytes: string | number[]) =>
  Buffer.from(typeof bytes === "string" ? new TextEncoder().encode(bytes) : bytes).toString("base64");

test("values are written back byte for byte", () => {
  const data = { a: base64("\ufeffé\r\n"), b: base64([0xff, 0, 0x80]), c: "", d: base64("\0") };
  expect(entriesOf("Secret", { data })
    .map(({ value }) => typeof value)).toEqual(["string", "object", "string", "object"]);
  expect(valuesOf("Secret", entriesOf("Secret", { data }))).toEqual({ data });
  const map = { data: { text: "x" }, binaryData: data };
  expect(valuesOf("ConfigMap", entriesOf("ConfigMap", map))).toEqual(map);
});

test("keys are those that the API takes", () => {
  const all = [{ key: "a", value: "" }, { key: "a", value: "" }];
  expect([".env", "A_b-1.c", "a", "a b", "..x", ".", ""].map((key) =>
    !keyError(key, all))).toEqual([true, true, false, false, false, false, false]);
});

test("a pod's uses say which need a restart", () => {
  const uses = usesOfPod({
    initContainers: [{ name: "a", envFrom: [{ configMapRef: { name: "one" } }] }],
    containers: [
      { name: "b", volumeMounts: [{ name: "v", mountPath: "/v" }, { name: "w", mountPath: "/w", subPath: "w" }] },
    ],
    volumes: [
      { name: "v", projected: { sources: [{ secret: { name: "two" } }] } }, { name: "w", configMap: { name: "three" } },
    ],
    imagePullSecrets: [{ name: "four" }],
  });
  expect(uses.map(({ kind, name, how, atStart }) => [kind, name, how, !!atStart])).toEqual([
    ["ConfigMap", "one", "all keys as variables", true], ["Secret", "two", "mounted at /v", false],
    ["ConfigMap", "three", "mounted at /w", true], ["Secret", "four", "registry login", false],
  ]);
});
