import { expect, test } from "@playwright/test";
import { explained } from "./decoding";

test("an error of the decoder names the field and its cure", () => {
  const pod = {
    metadata: { labels: { a: "x", b: true } },
    spec: { containers: [{ name: "web", args: "serve", env: [{ name: "A", value: "1" }, { name: "PORT", value: 8080 }] }] },
  };
  const of = (found: string, field: string, type: string) =>
    explained(`Pod cannot be handled: json: cannot unmarshal ${found} into Go struct field ${field} of type ${type}`, pod);
  expect(of("number", "EnvVar.spec.containers.env.value", "string"))
    .toBe("spec.containers[web].env[PORT].value must be text: put it in quotes.");
  expect(of("bool", "ObjectMeta.metadata.labels", "string")).toBe("metadata.labels.b must be text: put it in quotes.");
  expect(of("string", "Container.spec.containers.args", "[]string")).toContain("spec.containers[web].args must be a list");
  expect(of("number", "Other.spec.other", "string")).toContain("cannot unmarshal");
});
