import { expect, test } from "@playwright/test";
import type { Claim } from "../../api/kinds";
import type { Application } from "../../model/applications";
import { aliasOf, folderOf, withMachines } from "../../model/volumes";
import { claimState, fate, holding, nameFault, sizeFault, takenAt, type Holding } from "./model";
import type { Volume } from "./types";

const claim = (metadata: object = {}, rest: object = {}) => ({
  metadata: { namespace: "shop", name: "data", ...metadata },
  spec: { volumeName: "pv", storageClassName: "precious", resources: { requests: { storage: "1Gi" } } },
  status: { phase: "Bound" }, ...rest,
}) as unknown as Claim;

const volume = (more: Partial<Volume> = {}): Volume =>
  ({ name: "pv", kind: "replicated", bytes: 2 ** 30, peer: "h1", copies: [{ peer: "h2", at: "2026-01-01" }], ...more });

const pod = (phase = "Running", mounted: object = { persistentVolumeClaim: { claimName: "data" } }) =>
  ({ metadata: { name: "web-1" }, spec: { volumes: [{ name: "tmp", ...mounted }] }, status: { phase } });

const application = (more: object = {}, metadata: object = {}) =>
  ({ kind: "Deployment", namespace: "shop", name: "web", claims: ["data"], pods: [pod()],
    object: { metadata }, ...more }) as Application;

test("who uses a claim", () => {
  const users = (name: string, a: Application) => holding(claim({ name }), volume(), [a]).applications.length;
  const set = application({
    name: "db", claims: [], pods: [],
      object: { kind: "StatefulSet", spec: { volumeClaimTemplates: [{ metadata: { name: "data" } }] } },
  });
  expect(users("data", application())).toBe(1);
  expect(users("data", application({ namespace: "office" }))).toBe(0);
  expect([users("data-db-12", set), users("data-db-old-0", set)]).toEqual([1, 0]);
  expect(users("web-1-tmp", application({ claims: [], pods: [pod("Running", { ephemeral: {} })] }))).toBe(1);
});

test("the state of a claim is the gravest thing about it", () => {
  const pending = claim({}, { status: { phase: "Pending" } }), web = [application()];
  const cases: [string, Holding][] = [
    ["In use", holding(claim(), volume(), web)],
    ["In use", holding(claim({ annotations: { "rookery.io/lent-to": "player" } }), volume(), [])],
    ["Not in use", holding(claim(), volume(), [application({ pods: [pod("Succeeded")] })])],
    ["Waits for a pod", holding(pending, undefined, [])],
    ["Pending", holding(pending, undefined, web)],
    ["First copy", holding(claim(), volume({ copies: [{ peer: "h2", outdated: true }] }), web)],
    ["Copy behind", holding(claim(), volume({ copies: [{ peer: "h2", at: "2026-01-01", outdated: true }] }), web)],
    ["Copy behind", holding(claim(), volume({ copies: [{ peer: "h2", unknown: "it is away" }] }), web)],
    ["Nearly full", holding(claim(), volume(), web, 1e9)],
    ["In use", holding(claim({ annotations: { "rookery.io/size-limit": "none" } }), volume({ used: 1e12 }), web)],
    ["Waits for its files", holding(claim(), volume({ restoring: true, copies: [{ peer: "h2" }] }), [])],
    ["Waiting", holding(claim(), volume({ waits: "waits", used: 1e9 }), web)],
  ];
  expect(cases.map(([, h]) => claimState(h).text)).toEqual(cases.map(([text]) => text));
});

test("a deletion promises no more than is kept", () => {
  const keeping = (time: string) => fate(holding(claim({ annotations: { "rookery.io/keep-deleted": time } }), volume(), []));
  const ofPod = (name: string) =>
    fate(holding(claim({ name, ownerReferences: [{ kind: "Pod", name: "db-0", controller: true }] }), volume(), []));
  expect(keeping("10d").text).toContain("kept for 10d");
  expect(keeping("soon").text).toContain("kept for a day");
  expect(["0", "0s", "0h0m"].map((time) => keeping(time).kept)).toEqual([false, false, false]);
  expect([ofPod("db-0-scratch").kept, ofPod("data-db-0").kept]).toEqual([false, true]);
  const foreign = holding(claim(), undefined, []);
  expect([fate(foreign).kept, fate(foreign, "Delete").kept, fate(foreign, "Retain").kept]).toEqual([false, false, true]);
});

test("sizes and names", () => {
  expect(["2Gi", "1Gi", "2", "2 GB", ""].map((text) => !sizeFault(text, 2 ** 30)))
    .toEqual([true, false, false, false, false]);
  expect(["a.b-1", "", "A", "a/b", "a-"].map((name) => !nameFault(name))).toEqual([true, false, false, false, false]);
});

test("a snapshot of an idle volume is of the time at which it was taken", () => {
  const at = (hour: number) => `2027-03-01T${hour}:00:00Z`;
  const taken = (stated: number, persistentVolumeClaimName?: string) => takenAt({
    metadata: { name: "s", uid: "1", resourceVersion: "1", creationTimestamp: at(12) },
    spec: { source: { persistentVolumeClaimName } }, status: { creationTime: at(stated) },
  });
  expect(taken(10, "data")).toBe(at(12));
  expect(taken(13, "data"), "it had to wait").toBe(at(13));
  expect(taken(10), "it was made for a content that existed").toBe(at(10));
});

test("what is on a machine that is away does not count", () => {
  const copied: Volume = { name: "v", kind: "replicated", bytes: 0, peer: "h1", copies: [{ peer: "h2", at: "2027-03-01T12:00:00Z" }] };
  const without = (away: string, volume = copied) =>
    withMachines(volume, ["h1", "h2", "h3"].map((name) => ({ name, alive: name !== away })));
  const state = (volume: Volume) => claimState(holding(claim({}, { status: { phase: "Bound" } }), volume, [])).text;
  expect(["h1", "h2", "h3"].map((away) => state(without(away)))).toEqual(["Machine away", "Copy away", "Not in use"]);
  expect(without("h2").copies?.[0]?.at).toBeUndefined();
  expect(state(without("", { ...copied, kind: "local", peer: "h9", copies: [] }))).toBe("Lost");
});

test("the folder of a claim", () => {
  const of = (status: string) => folderOf(claim({ annotations: { "rookery.io/folder": status } }));
  expect(of('{"peer":"h1","path":"/srv","state":"released"}')).toEqual({ where: "h1:/srv", released: true });
  expect(['{"peer":"","path":"/srv","state":"orphaned"}', "null", "{"].map(of)).toEqual([undefined, undefined, undefined]);
});

test("a claim with a hash is called as in its Compose file", () => {
  const of = (name: string, kind: string, source: string) =>
    aliasOf(claim({ name, labels: { "compose.rookery.io/claim": kind }, annotations: { "compose.rookery.io/source": source } }));
  expect([
    of("data-a324e8560d", "directory", "data"), of("env-a324e8560d", "file", ".env"), of("m-a324e8560d", "directory", "../m"),
    of("db-data-a324e8560d", "anonymous", "db:/data"), of("restored", "directory", "data"), of("a-a324e8560d", "file", "a\u202e"),
  ]).toEqual(["./data", "./.env", "../m", "db:/data", "restored", "./a\\u202e"]);
});
