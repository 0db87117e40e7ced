import { expect, test } from "@playwright/test";
import { lineOf, words } from "../../model/words";
import { nameError, nameOfImage, nameOfRepository } from "./names";
import { noPort, portError, type Port } from "./ports";
import { blank as noRepository, unpacked } from "./repository";
import { blank, objectsOf, registryOf, variableError, volumeError, type Wish } from "./wish";

const made = (wish: Partial<Wish>) => objectsOf({ ...blank, name: "web", image: "nginx:1", ...wish }, "shop");
const ports = (...rows: Partial<Port>[]) => ({ ports: rows.map((row) => ({ ...noPort, ...row })) });
const volumes = (...paths: string[]) => paths.map((path) => ({ path, gibibytes: "1" }));

test("names come from images and repositories", () => {
  const images = ["nginx", "registry:5000/team/My_App:1.2", "ghcr.io/a/b@sha256:00", ""];
  expect(images.map(nameOfImage)).toEqual(["nginx", "my-app", "b", ""]);
  const repositories = ["https://example.org/team/site.git/", "git@example.org:site.git", "https://example.org/a#main"];
  expect(repositories.map(nameOfRepository)).toEqual(["site", "site", "a"]);
  expect(["a-1", "A", "a-", "a".repeat(64)].map((name) => !!nameError(name))).toEqual([false, true, true, true]);
});

test("the address of a repository's page has its branch and directory", () => {
  const of = (address: string) => unpacked({ ...noRepository, address });
  for (const page of ["tree/main/a/b", "-/tree/main/a/b?ref_type=heads", "src/branch/main/a/b"]) {
    expect(of(`https://git.example/team/site/${page}`))
      .toMatchObject({ address: "https://git.example/team/site", ref: "main", path: "a/b" });
  }
  for (const plain of ["https://git.example/tree/site", "https://git.example/a/b/tree/site.git"]) expect(of(plain).address).toBe(plain);
});

test("arguments are split as a shell would", () => {
  const odd = ["-c", "", "a b", "it's", `"it's"`, "two\nlines", "$1"];
  expect(words(lineOf(odd))).toEqual(odd);
  expect(words(` sh -c 'echo "a b"' --x="c d" "" `)).toEqual(["sh", "-c", 'echo "a b"', "--x=c d", ""]);
  expect(words("echo it's")).toBeUndefined();
});

test("an image alone is one Deployment", () => {
  expect(made(ports({ reach: "host" })).map((object) => object.kind)).toEqual(["Deployment"]);
});

test("values stay text, and secret ones are only in the Secret", () => {
  const variables = [
    { name: "PLAIN", value: "$(HOME) $$ $x", secret: false }, { name: "", value: "", secret: false },
    { name: " KEY ", value: "a$$b", secret: true },
  ];
  const [secret, deployment] = made({ variables });
  expect(secret).toMatchObject({ metadata: { name: "web-env" }, stringData: { KEY: "a$$b" } });
  expect(deployment).toMatchObject({ spec: { template: { spec: { containers: [{ env: [
    { name: "PLAIN", value: "$$(HOME) $$$ $x" }, { name: "KEY", valueFrom: { secretKeyRef: { name: "web-env", key: "KEY" } } },
  ] }] } } } });
  const twice = [...variables, { name: "KEY", value: "", secret: false }, { name: "", value: "x", secret: false }];
  expect(twice.map((v) => !!variableError(v, twice))).toEqual([false, false, false, true, true]);
});

test("a login is for the image's registry", () => {
  expect(["nginx:1.2", "team/app", "host:5000/app", "ghcr.io/a/b"].map(registryOf))
    .toEqual(["docker.io", "docker.io", "host:5000", "ghcr.io"]);
  expect(made({ username: "bot", password: "x" })).toMatchObject([
    { stringData: { ".dockerconfigjson": '{"auths":{"docker.io":{"username":"bot","password":"x"}}}' } },
    { spec: { template: { spec: { imagePullSecrets: [{ name: "web-registry" }] } } } },
  ]);
});

test("a volume has one writer", () => {
  expect(made({ volumes: volumes("/data"), replicas: "3" })).toMatchObject([
    { kind: "PersistentVolumeClaim" }, { spec: { replicas: 1, strategy: { type: "Recreate" } } },
  ]);
});

test("each way to reach it", () => {
  expect(made(ports({ port: "80", reach: "published", publishedPort: "8080" }))[0]).toMatchObject({
    spec: { loadBalancerClass: "rookery/peers", ports: [{ port: 8080, targetPort: 80 }] },
  });
  expect(made(ports({ port: "80", reach: "host", host: "Web.example.org ", tls: "acme" })).slice(0, 2)).toMatchObject([
    { spec: { type: "ClusterIP" } }, { spec: { tls: [{ hosts: ["web.example.org"], secretName: "web-tls" }] } },
  ]);
});

test("each port is opened only in its own way", () => {
  const wish = ports({ port: "53", protocol: "UDP", reach: "published", publishedPort: "5353" }, { port: "80" }, { port: "5432" }, {});
  expect(made(wish)).toMatchObject([
    { metadata: { name: "web" }, spec: { type: "ClusterIP", ports: [{ port: 53 }, { port: 80 }, { port: 5432 }] } },
    { spec: { type: "NodePort", ports: [{ port: 80 }] } },
    { spec: { type: "LoadBalancer", ports: [{ port: 5353, targetPort: 53, protocol: "UDP" }] } },
    { spec: { template: { spec: { containers: [{ readinessProbe: { tcpSocket: { port: 80 } } }] } } } },
  ]);
  const rows = ports({ port: "53" }, { port: "53", protocol: "UDP" }, { port: "53" }, {}, {}).ports;
  expect(rows.map((row) => !!portError(row, rows))).toEqual([false, false, true, false, false]);
});

test("several volumes are named after their directories", () => {
  expect(made({ volumes: volumes("/a/b", "", "/data", "/a-b") }).map((object) => object.metadata?.name))
    .toEqual(["web-a-b", "web-data", "web-a-b--3", "web"]);
  const rows = volumes("/a", "", "/a/", "b", "/srv:/data", "/data ");
  expect(rows.map((row) => !!volumeError(row, rows))).toEqual([false, false, true, true, true, true]);
});
