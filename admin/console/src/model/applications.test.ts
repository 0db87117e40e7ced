import { expect, test } from "@playwright/test";
import { parse } from "yaml";
import { applications, stallsIn, withStall } from "./applications";
import { doubted } from "./pods";

/** Objects from YAML. An object's uid is its name, and `of` names its controller. */
function objects(text = "[]") {
  return (parse(text) as Record<string, unknown>[]).map(({ name, of, annotations, labels, ...rest }) => ({
    ...rest,
    metadata: {
      name, annotations, labels, uid: name, namespace: "shop", creationTimestamp: name, ownerReferences: of && [{ uid: of, controller: true }],
    },
  })) as never[];
}

const build = (workloads: string, services?: string, ingresses?: string, routes?: string) => applications({
  workloads: objects(workloads), services: objects(services), ingresses: objects(ingresses), routes: objects(routes), host: "[fd77::1]",
});

const ready = "status: {phase: Running, conditions: [{type: Ready, status: 'True'}]}";
const crashing = "status: {phase: Running, containerStatuses: [{state: {waiting: {reason: CrashLoopBackOff}}}]}";
const ordered = (verb: string, state = "terminated: {exitCode: 137}") =>
  `annotations: {order.rookery.io/app: '{"verb": "${verb}"}'}, status: {phase: Running, containerStatuses: [{name: app, state: {${state}}}]}`;
const web = (replicas: number, status: string) => `
- {kind: Deployment, name: web, spec: {replicas: ${replicas}, template: {metadata: {labels: {app: web}}}}, status: {${status}}}
- {kind: ReplicaSet, name: web-1, of: web}`;

test("pods belong to the workload at the top, and what an operator has made is an application", () => {
  const all = build(`${web(2, "")}
- {kind: Pod, name: web-10, of: web-1}
- {kind: Pod, name: web-2, of: web-1}
- {kind: Pod, name: database-1, of: some-operator}`);
  expect(all.map((app) => [app.name, ...app.pods.map((pod) => pod.metadata.name)]))
    .toEqual([["database-1", "database-1"], ["web", "web-2", "web-10"]]);
});

test("the images are those of the versions that have pods", () => {
  const runs = (image: string) => `template: {spec: {containers: [{image: "${image}"}]}}`;
  const images = (old: number, next: number) => build(`
- {kind: Deployment, name: web, spec: {${runs("web:2")}}}
- {kind: ReplicaSet, name: web-1, of: web, spec: {replicas: ${old}, ${runs("web:1")}}}
- {kind: ReplicaSet, name: web-2, of: web, spec: {replicas: ${next}, ${runs("web:2")}}}`)[0]?.images;
  expect([images(2, 0), images(2, 1), images(0, 2), images(0, 0)]).toEqual([["web:1"], ["web:1", "web:2"], ["web:2"], ["web:2"]]);
});

for (const [want, workloads] of Object.entries({
  "good Running": `${web(1, "readyReplicas: 1")}\n- {kind: Pod, name: a, of: web-1, ${ready}}`,
  "idle Stopped (by an order)": `${web(1, "")}\n- {kind: Pod, name: a, of: web-1, ${ordered("stop")}}`,
  "busy Stopping": `${web(1, "")}\n- {kind: Pod, name: a, of: web-1, ${ordered("stop", "running: {}")}}`,
  "idle Paused": `${web(1, "")}\n- {kind: Pod, name: a, of: web-1, ${ordered("pause", "running: {}")}}`,
  "good Partly stopped": `${web(2, "readyReplicas: 1")}\n- {kind: Pod, name: a, of: web-1, ${ordered("kill")}}`,
  "bad CrashLoopBackOff": `${web(1, "")}\n- {kind: Pod, name: a, of: web-1, ${crashing}}`,
  "bad Keeps crashing": `${web(1, "")}\n- {kind: Pod, name: a, of: web-1, labels: {compose.rookery.io/project: shop}, ${crashing}}`,
  "warn CrashLoopBackOff": `${web(2, "readyReplicas: 1")}\n- {kind: Pod, name: a, of: web-1, ${crashing}}`,
  "busy Starting": `${web(1, "")}\n- {kind: Pod, name: a, of: web-1, status: {phase: Failed, reason: Evicted}}`,
  "busy Updating": web(1, "readyReplicas: 1, replicas: 2, updatedReplicas: 1"),
  "bad Pods refused": web(1, "conditions: [{type: ReplicaFailure, status: 'True'}]"),
  "warn Update failed": web(1, "readyReplicas: 1, conditions: [{type: Progressing, status: 'False'}]"),
  "warn Update aborted": web(1, "conditions: [{type: Progressing, status: 'False'}, {type: Stalled, reason: UpdateAborted}]"),
  "idle Completed": `${web(1, "conditions: [{type: Progressing, status: 'False'}]")}
- {kind: Pod, name: a, of: web-1, status: {conditions: [{type: state.rookery.io/c, reason: Exited}],
    containerStatuses: [{name: c, state: {terminated: {exitCode: 0}}}]}}`,
  "warn Not ready": `
- {kind: StatefulSet, name: db, spec: {updateStrategy: {type: OnDelete}}, status: {replicas: 1, updatedReplicas: 0}}
- {kind: Pod, name: db-0, of: db, status: {phase: Running}}`,
  "idle Stopped": web(0, ""),
  "bad Last run failed": `
- {kind: CronJob, name: nightly}
- {kind: Job, name: "2", of: nightly, status: {conditions: [{type: Failed, status: 'True'}]}}
- {kind: Job, name: "1", of: nightly, status: {conditions: [{type: Complete, status: 'True'}]}}`,
})) {
  test(`an application is ${want}`, () => {
    expect(build(workloads).map(({ state }) => `${state.tone} ${state.text}`)).toEqual([want.replace(/ \(.*/, "")]);
  });
}

test("what runs on a machine that does not answer is not known to run", () => {
  const pods = objects(["h1", "h2"].map((on) => `- {kind: Pod, name: ${on}, of: web-1, spec: {nodeName: ${on}}, ${ready}}`).join("\n"));
  const workloads = [...objects(web(2, "readyReplicas: 2")), ...pods.map((pod) => doubted(pod, ["h2"]))];
  expect(applications({ workloads, services: [], ingresses: [], routes: [], host: "" }))
    .toMatchObject([{ ready: 1, state: { text: "Unknown", tone: "warn" } }]);
});

test("without a quorum, a pod that may be fenced is not known to run", () => {
  const states = ["[{persistentVolumeClaim: {claimName: data}}]", "[{emptyDir: {}}]"].map((volumes) => {
    const pods = objects(`- {kind: Pod, name: a, of: web-1, spec: {nodeName: h1, volumes: ${volumes}}, ${ready}}`);
    const workloads = [...objects(web(1, "readyReplicas: 1")), ...pods.map((pod) => doubted(pod, ["h2", "h3"], true))];
    return applications({ workloads, services: [], ingresses: [], routes: [], host: "" })[0]?.state.text;
  });
  expect(states).toEqual(["Unknown", "Running"]);
});

test("an application that the peers have given up waiting for is not starting", () => {
  const stateWith = (status: string, id: string, severity?: "critical") =>
    build(web(1, status)).map((app) => withStall(app, stallsIn([{ id, severity, what: "it waits", do: "" }])).state.text)[0];
  expect(stateWith("", "deployment/shop/web", "critical")).toBe("Does not start");
  expect(stateWith("", "deployment/shop/web")).toBe("Starting");
  expect(stateWith("", "deployment/other/web", "critical")).toBe("Starting");
  expect(stateWith("readyReplicas: 1", "deployment/shop/web", "critical")).toBe("Running");
});

test("addresses are links where a browser can open them", () => {
  const backend = "backend: {service: {name: web}}";
  const [app] = build(web(1, ""), `
- {name: web, spec: {selector: {app: web}, ports: [{port: 80, nodePort: 30080}, {port: 5432, nodePort: 30432}]}}
- name: lan
  spec: {selector: {app: web}, ports: [{port: 443}, {port: 53, protocol: UDP}]}
  status: {loadBalancer: {ingress: [{ip: "fd77::200"}]}}
- {name: other, spec: {selector: {app: other}, ports: [{port: 80}]}}
- {name: manual, spec: {selector: {}, ports: [{port: 80}]}}`, `
- name: web
  spec:
    tls: [{hosts: ["*.example.org"]}]
    rules:
    - {host: a.example.org, http: {paths: [{path: /shop, ${backend}}, {path: "/(a|b)", ${backend}}]}}
    - {host: "*.example.com", http: {paths: [{path: /, ${backend}}]}}
    - {host: b.example.com, http: {paths: [{path: "@evil.example", ${backend}}]}}`, `
- {name: web, spec: {hostnames: [c.example.com], rules: [{backendRefs: [{name: web}]}]}}`);
  expect(app?.addresses.map(({ text, link }) => [text, link])).toEqual([
    ["a.example.org/shop", "https://a.example.org/shop"],
    ["a.example.org/(a|b)", "https://a.example.org/"],
    ["*.example.com", undefined],
    ["b.example.com@evil.example", "http://b.example.com/"],
    ["c.example.com", "http://c.example.com/"],
    ["[fd77::1]:30080", "http://[fd77::1]:30080/"],
    ["[fd77::1]:30432", undefined],
    ["[fd77::200]:443", "https://[fd77::200]:443/"],
    ["[fd77::200]:53/udp", undefined],
    ["web.shop:80, 5432", undefined],
    ["lan.shop:443, 53", undefined],
  ]);
});
