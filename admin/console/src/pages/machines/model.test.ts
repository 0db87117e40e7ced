import { expect, test } from "@playwright/test";
import type { Node, Pod } from "../../api/kinds";
import type { Peer } from "../../api/site";
import { hasDrain, machinesOf, machineState, shellWord, workloadOf } from "./model";

const peer = (more: Partial<Peer> = {}) => ({ name: "h1", state: "alive", ...more }) as Peer;
const node = (...holding: string[]) =>
  ({ metadata: { name: "h1" }, status: { conditions: holding.map((type) => ({ type, status: "True" })) } }) as Node;

test("a machine's state", () => {
  const cases: [Peer | undefined, Node | undefined, string][] = [
    [peer(), node("Ready"), "Ready"],
    [peer({ state: "dead", off: true }), node("Ready"), "Off"],
    [peer({ state: "dead" }), node("Ready"), "Dead"], // without quorum
    [undefined, node(), "Not ready"],
    [peer(), node("Ready", "MemoryPressure"), "Short of memory"],
    [peer({ witness: true }), undefined, "Ready"],
    [peer(), undefined, "Starting"],
  ];
  expect(cases.map(([peer, node]) => machineState({ name: "h1", peer, node }).text)).toEqual(cases.map((c) => c[2]));
});

test("a witness is a machine, too", () => {
  const all = machinesOf([peer({ name: "nas" }), peer()], [node()]);
  expect(all.map((m) => [m.name, !!m.node])).toEqual([["h1", true], ["nas", false]]);
});

test("a drain ends with the cordon", () => {
  const asked = (unschedulable: boolean) =>
    ({ metadata: { annotations: { "rookery.io/drain": "{}" } }, spec: { unschedulable } }) as unknown as Node;
  expect([true, false].map((cordoned) => hasDrain({ name: "h1", node: asked(cordoned) }))).toEqual([true, false]);
});

test("a pod's workload", () => {
  const of = (kind: string, name: string, labels = {}) =>
    workloadOf({ metadata: { name: "p", labels, ownerReferences: [{ kind, name, controller: true }] } } as Pod);
  expect(of("ReplicaSet", "web-abc", { "pod-template-hash": "abc" })).toMatchObject({ kind: "Deployment", name: "web" });
  expect(of("ReplicaSet", "web-abc")).toMatchObject({ kind: "ReplicaSet", name: "web-abc" });
});

test("the line that adds a machine is safe to paste", () => {
  expect(["10.0.0.1:6443", "[fd77::1]:7443", "a'b"].map(shellWord))
    .toEqual(["10.0.0.1:6443", "'[fd77::1]:7443'", "'a'\\''b'"]);
});
