import { expect, test } from "@playwright/test";
import type { Secret } from "../../api/kinds";
import {
  declaredName, fileNameError, noFiles, rebased, storedIn, toEdit, toSend, unused, withFiles, withoutFile, withRenamed, type Files,
} from "./files";

const texts = ({ files }: Files) => Object.fromEntries(files.map((f) => [f.name, f.text]));
const stack = "name: my_app # mine\nservices: {}";

test("an uploaded Compose file becomes the main one, whatever its name", () => {
  for (const name of ["docker-compose.yml", "stack.yaml"]) {
    const files = withFiles(noFiles, [{ name: "prometheus.yml", text: "a: b" }, { name, text: stack }, { name: ".env", text: "A=b" }]);
    expect(texts(files)).toEqual({ "compose.yaml": stack, ".env": "A=b", "prometheus.yml": "a: b" });
    expect(declaredName(files)).toBe("my_app");
  }
});

test("a further Compose file does not replace what is typed", () => {
  const typed = withFiles(noFiles, [{ name: "compose.yaml", text: stack }]);
  expect(texts(withFiles(typed, [{ name: "db.yaml", text: "services:" }]))["compose.yaml"]).toBe(stack);
});

test("what the command has stored is sent back as it was", () => {
  const files = {
    files: [{ name: "a.yml", text: "é" }, { name: "run.sh", text: "", executable: true }], compose: ["a.yml"], profiles: ["x"],
  };
  const data = { "files.json": Buffer.from(JSON.stringify(files)).toString("base64"), version: btoa("1"), unfinished: "" };
  const stored = storedIn({ type: "compose.rookery.io/files", data } as unknown as Secret);
  expect(stored).toEqual({ files, version: "1", unfinished: "" });
  expect(toSend(toEdit(files))).toEqual(files);
  expect(toSend(withFiles(files, [{ name: "compose.override.yml", text: "" }])).compose).toEqual(["a.yml", "compose.override.yml"]);
  expect(withoutFile({ ...files, compose: ["a.yml", "run.sh"] }, "run.sh").compose).toEqual(["a.yml"]);
  expect(storedIn({ type: "compose.rookery.io/files", data: { "files.json": btoa("{}") } } as unknown as Secret)?.files).toBe(noFiles);
});

test("a file stays in the project's directory", () => {
  expect(["conf/a", "../a", "/a", "a/", "compose.yaml"].map((name) => !!fileNameError(noFiles, name)))
    .toEqual([false, true, true, true, true]);
});

test("a file that nothing names is found, and is used once it has the right path", () => {
  const text = "services: {a: {volumes: ['./conf:/etc/conf'], command: --config=/etc/conf/a.yml, env_file: b.env}}";
  const files = withFiles(noFiles, [{ name: "compose.yaml", text }, { name: "a.yml", text: "" }, { name: "b.env", text: "" }]);
  expect(unused(files)).toEqual(["a.yml"]);
  expect(unused(withRenamed(files, "a.yml", "conf/a.yml"))).toEqual([]);
});

test("an edit keeps what somebody else has changed in other files", () => {
  const of = (text: string, env: string) => withFiles(noFiles, [{ name: "compose.yaml", text }, { name: ".env", text: env }]);
  expect(rebased(of("a", "A"), of("mine", "A"), of("theirs", "B"))).toEqual(of("mine", "B"));
});
