import { expect, test } from "@playwright/test";
import type { Container } from "kubernetes-types/core/v1";
import type * as kinds from "../../api/kinds";
import { applications, templateOf, type Application, type Workload } from "../../model/applications";
import { scalingDeletes } from "../../model/loss";
import { configurationOf, find, isPart } from "./family";
import { amountMistake, edited, imageMistake, isValid, valuesOf, variableMistake, type Values } from "./form";
import { summary, versionsOf, type ControllerRevision } from "./history";
import { companionsOf } from "./removal";
import { inWords } from "./schedule";

function made(kind: string, name: string, spec: object = {}, owner?: string, labels = {}) {
  const ownerReferences = owner ? [{ apiVersion: "", kind: "", name: "", uid: owner, controller: true }] : undefined;
  const metadata = { name, namespace: "n", uid: `${kind}/${name}`, resourceVersion: "1", creationTimestamp: "" };
  return { kind, spec, metadata: { ...metadata, ownerReferences, labels } } as never;
}

const mounting = (...claims: string[]) => claims.map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));

const workload = (kind: string, name: string, pod: object = {}, spec: object = {}): Workload => made(kind, name, {
  replicas: 2, ...spec,
  template: { metadata: { labels: { app: name, tier: "web" } }, spec: { containers: [{ name, image: "i:1" }], ...pod } },
});

const site = (workloads: Workload[], services: kinds.Service[] = []) =>
  applications({ workloads, services, ingresses: [], routes: [], host: "" });

function named(all: Application[], kind: string, name: string) {
  const app = find(all, kind, name);
  if (!app) throw new Error(`no ${kind} ${name}`);
  return app;
}

const alone = (object: Workload) => named(site([object]), object.kind ?? "", object.metadata.name);

test("a part of an application has a page, with its own pods", () => {
  const pod = (name: string, owner: string) => made("Pod", name, { containers: [] }, owner);
  const all = site([
    workload("Deployment", "web"), made("ReplicaSet", "web-1", {}, "Deployment/web"),
    made("ReplicaSet", "web-2", {}, "Deployment/web"), pod("a", "ReplicaSet/web-1"), pod("b", "ReplicaSet/web-2"),
  ]);
  const pods = (kind: string, name: string) => named(all, kind, name).pods.map(({ metadata }) => metadata.name);
  expect([pods("Deployment", "web"), pods("ReplicaSet", "web-2"), pods("Pod", "a")]).toEqual([["a", "b"], ["b"], ["a"]]);
  expect(named(all, "Pod", "a").owner?.name).toBe("web");
  expect(find(all, "StatefulSet", "web")).toBeUndefined();
});

test("a part that is gone is known by its name, and a neighbour's is not", () => {
  for (const [of, kind, name, is] of [
    ["Deployment", "Pod", "web-76f4cc756c-d95nz", true], ["Deployment", "Pod", "web-proxy-76f4cc756c-d95nz", false],
    ["Deployment", "ReplicaSet", "web-76f4cc756c", true], ["Deployment", "Service", "web", false],
    ["StatefulSet", "Pod", "web-12", true], ["StatefulSet", "Pod", "web-1-0", false],
    ["DaemonSet", "Pod", "web-d95nz", true], ["DaemonSet", "Pod", "web-proxy", false],
  ] as const) {
    expect(isPart(alone(workload(of, "web")), { kind, name }), `${name} of ${of}`).toBe(is);
  }
});

test("a ConfigMap or Secret is listed once, and is optional only if every use says so", () => {
  const containers: Container[] = [{
    name: "c", envFrom: [{ configMapRef: { name: "a", optional: true } }],
    env: [{ name: "X", valueFrom: { secretKeyRef: { name: "a", key: "x", optional: true } } }],
  }];
  const volumes = [{ name: "v", projected: { sources: [{ configMap: { name: "a" } }] } }];
  expect(configurationOf({ template: { spec: { containers, volumes } } })).toEqual([
    { kind: "ConfigMap", name: "a", as: ["variables", "files"], optional: false },
    { kind: "Secret", name: "a", as: ["variables"], optional: true },
  ]);
});

test("a version says how it differs from the one before", () => {
  const of = (some: Partial<Container>, annotations = {}) =>
    ({ metadata: { annotations }, spec: { containers: [{ name: "c", image: "r.example/i:1", ...some }] } });
  for (const [after, said] of [
    [of({ image: "r.example:5000/i:2", env: [{ name: "A" }] }), "Image i:2, variable A"],
    [of({ env: [{ name: "A" }, { name: "B" }], resources: { limits: { cpu: "1" } } }), "Variables, requests and limits"],
    [of({}, { "kubectl.kubernetes.io/restartedAt": "now" }), "Restart"],
    [of({ name: "d" }), "With container d, without container c"],
  ] as const) {
    expect(summary(of({}), after)).toBe(said);
  }
});

test("the versions of a StatefulSet are its own revisions, the newest first, with their pods", () => {
  const revision = (name: string, number: number, owner: string): ControllerRevision => Object.assign(
    made("ControllerRevision", name, {}, owner), { revision: number, data: { spec: { template: { $patch: "replace" } } } });
  const pod = made("Pod", "db-0", { containers: [] }, "StatefulSet/db", { "controller-revision-hash": "db-a" });
  const versions = versionsOf(named(site([workload("StatefulSet", "db"), pod]), "StatefulSet", "db"), [
    revision("db-a", 9, "StatefulSet/db"), revision("db-b", 10, "StatefulSet/db"), revision("x-a", 11, "StatefulSet/x"),
  ]);
  expect(versions.map((v) => [v.number, v.pods.length, v.template])).toEqual([[10, 0, {}], [9, 1, {}]]);
});

test("only what nothing else uses is offered for deletion", () => {
  const service = (name: string, selector: object) => made("Service", name, { selector });
  const ingress = (name: string, ...to: string[]) =>
    made("Ingress", name, { rules: [{ http: { paths: to.map((one) => ({ backend: { service: { name: one } } })) } }] });
  const all = site(
    [
      workload("Deployment", "web", { volumes: mounting("own", "both") }),
      workload("Deployment", "api", { volumes: mounting("both") })
    ],
    [
      service("web", { app: "web" }), service("web2", { app: "web" }),
      service("api", { app: "api" }), service("any", { tier: "web" })
    ],
  );
  const companions = companionsOf(named(all, "Deployment", "web"), {
    applications: all, autoscalers: [],
    ways: [ingress("web", "web"), ingress("mixed", "web2", "api"), ingress("any", "any"), ingress("api", "api")],
    claims: ["own", "both", "other"].map((name) => made("Claim", name)),
  });
  expect(companions.map(({ object, fate }) => `${object.metadata.uid} ${fate}`)).toEqual([
    "Ingress/web chosen", "Ingress/mixed stays", "Ingress/any stays",
    "Service/web chosen", "Service/web2 stays", "Service/any stays", "Claim/own chosen", "Claim/both stays",
  ]);
});

test("a retention policy takes the claims of a StatefulSet, also those of pods that do not run", () => {
  const set = (policy: object) => workload("StatefulSet", "db", {}, {
    volumeClaimTemplates: [{ metadata: { name: "data" } }], persistentVolumeClaimRetentionPolicy: policy,
  });
  const claims = ["data-db-0", "data-db-7", "data-db-x-0"].map((name) => made("Claim", name));
  const fates = (policy: object) =>
    companionsOf(alone(set(policy)), { applications: [], ways: [], autoscalers: [], claims }).map(({ fate }) => fate);
  expect(fates({ whenDeleted: "Delete" })).toEqual(["goes", "goes"]);
  expect(fates({ whenScaled: "Delete" })).toEqual(["chosen", "chosen"]);
  expect([1, 2, 3].map((n) => scalingDeletes(set({ whenScaled: "Delete" }), n))).toEqual([true, false, false]);
  expect(scalingDeletes(set({ whenDeleted: "Delete" }), 0)).toBe(false);
});

const main: Container = {
  name: "web", image: "i:1", resources: { limits: { "memory": "64Mi", "example.org/gpu": "1" } },
  env: [{ name: "A", value: "one\r\ntwo" }, { name: "A", value: "again" }],
};
const sidecar: Container = { name: "proxy", image: "p:1", restartPolicy: "Always" };
const base = workload("Deployment", "web", { containers: [main], initContainers: [sidecar] });

function changed(change: (values: Values, first: Values["containers"][number]) => void) {
  const values = structuredClone(valuesOf(base));
  if (values.containers[0]) change(values, values.containers[0]);
  return values;
}

test("the form changes only what was changed in it", () => {
  expect(edited(base, changed((_, first) => first.env.push({ name: "" })))).toEqual(base);
  const object = edited(base, changed((values, first) => {
    first.amounts.memoryLimit = "";
    Object.assign(values.containers[1] ?? {}, { image: " p:2 ", args: "-c 'a b'" });
    values.strategy = "blue-green";
  }));
  expect(templateOf(object).spec).toEqual({
    containers: [{ ...main, resources: { limits: { "example.org/gpu": "1" } } }],
    initContainers: [{ ...sidecar, image: "p:2", args: ["-c", "a b"] }],
  });
  expect(object.metadata.annotations).toEqual({ "rookery.io/update": "blue-green" });
});

test("the form finds the mistakes that the user has made, and no older ones", () => {
  const was = valuesOf(base), [before] = was.containers;
  if (!before) throw new Error("no container");
  expect(isValid(base, was, was)).toBe(true);
  expect(isValid(base, was, { ...was, replicas: "" })).toBe(false);
  const cases = { "32Mi": undefined, "1Gi": "above", "32": "write 32Mi", "32m": undefined, "1g": "above", lots: "Write" };
  for (const [memoryRequest, said] of Object.entries(cases)) {
    const mistake = amountMistake(before, { ...before, amounts: { ...before.amounts, memoryRequest } }, "memoryRequest");
    expect(mistake, memoryRequest).toEqual(said && expect.stringContaining(said));
  }
  expect(amountMistake(before, { ...before, amounts: { ...before.amounts, cpuLimit: "500" } }, "cpuLimit")).toContain("500 cores");
  for (const variable of [
    { name: "A" }, { name: "", value: "x" }, { name: "B=1" }, { name: "B " },
    { name: "B", valueFrom: { secretKeyRef: { name: "", key: "B" } } },
  ]) {
    expect(variableMistake(before.env, [...before.env, variable], variable), variable.name).toBeDefined();
  }
});

test("memory may be written as for Docker", () => {
  for (const [typed, memory] of Object.entries({ "512m": "512Mi", "1.5 GB": "1.5Gi", "2gi": "2Gi", "512M": "512M" })) {
    const object = edited(base, changed((_, first) => Object.assign(first.amounts, { memoryLimit: typed, cpuLimit: "512m" })));
    expect(templateOf(object).spec?.containers[0]?.resources?.limits).toMatchObject({ memory, cpu: "512m" });
  }
});

test("a new tag beside the old digest would change nothing", () => {
  const images = ["i:2@sha256:a", " ", "i:2", "i:2@sha256:b", "mirror:5000/i:1@sha256:a", "i@sha256:a"];
  expect(images.filter((image) => imageMistake("i:1@sha256:a", image))).toEqual(["i:2@sha256:a", " "]);
});

test("a schedule in words", () => {
  expect(["30 2 * * 1", "@hourly", "@every 5m", "* * * * * *", "61 * * * *", ""].map(inWords)).toEqual([
    "At 02:30, only on Monday", "Every hour", "Every 5m", undefined, undefined, undefined,
  ]);
});
