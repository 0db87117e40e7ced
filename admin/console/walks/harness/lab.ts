// The lab that the walks run on: its commands, and its API with an administrator's certificate.
// This process is in the network namespace of the lab's client, and in no other of its namespaces.
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { parse } from "yaml";

interface Description {
  Dir: string;
  Bin: string;
  Hosts: { Name: string; IP: string; IPv6: string }[];
}

interface Kubeconfig {
  clusters: [{ cluster: { "certificate-authority-data": string } }];
  users: [{ user: { "client-certificate-data": string; "client-key-data": string } }];
}

function description(): Description {
  const dir = process.env.ROOKERY_LAB;
  if (!dir) throw new Error("ROOKERY_LAB names no lab: run `make lab-test RUN=TestConsole`, or see docs/lab.md");
  return JSON.parse(readFileSync(join(dir, "lab.json"), "utf8")) as Description;
}

/** The names of the hosts that have a peer. */
export const peers = () => description().Hosts.map((h) => h.Name).filter((name) => name !== "client");

/** The IPv4 address of a host. */
export function addressOf(host: string): string {
  const found = description().Hosts.find((h) => h.Name === host);
  if (!found) throw new Error(`the lab has no host ${host}`);
  return found.IP;
}

/** The address of a peer's console. */
export const consoleOf = (host: string) => `https://${addressOf(host)}:6443/console/`;

/** The origins' hosts, with their port, that a page may send requests to. */
export const peerHosts = () =>
  description().Hosts.filter((h) => h.Name !== "client").flatMap((h) => [`${h.IP}:6443`, `[${h.IPv6}]:6443`]);

/** Runs a program and returns its standard output. Any exit code but 0 is an error that has both streams. */
export async function run(program: string, args: string[], stdin = ""): Promise<string> {
  const child = spawn(program, args);
  const ended = new Promise<number | null>((resolve, reject) => child.on("close", resolve).on("error", reject));
  child.stdin.on("error", () => undefined).end(stdin); // the exit code tells of a program that did not read it
  const [code, out, err] = await Promise.all([ended, text(child.stdout), text(child.stderr)]);
  if (code !== 0) throw new Error(`${[program, ...args].join(" ")}: exit code ${String(code)}\n${out}${err}`);
  return out;
}

/** The path of a file that `make build` makes. */
export const built = (name: string) => join(description().Bin, name);

/** Runs bin/lab. */
export function labCommand(args: string[], stdin?: string): Promise<string> {
  const { Bin, Dir } = description();
  return run(join(Bin, "lab"), ["--dir", Dir, ...args], stdin);
}

/** Runs a command in a host. */
export const exec = (host: string, argv: string[], stdin?: string) => labCommand(["exec", host, "--", ...argv], stdin);

/** Runs rookery on h1. A string is split at spaces. */
export const rookery = (args: string | string[], stdin?: string) =>
  exec("h1", ["rookery", ...(typeof args === "string" ? args.split(/ +/) : args)], stdin);

function credentials() {
  const file = readFileSync(join(description().Dir, "client", "admin.kubeconfig"), "utf8");
  const { clusters: [{ cluster }], users: [{ user }] } = parse(file) as Kubeconfig;
  return {
    ca: Buffer.from(cluster["certificate-authority-data"], "base64"),
    cert: Buffer.from(user["client-certificate-data"], "base64"),
    key: Buffer.from(user["client-key-data"], "base64"),
  };
}

/**
 * Asks a peer's API as an administrator, which costs far less than a command. The body is sent as JSON, for PATCH as
 * a merge patch. An answer that is no JSON is returned as text; one other than 2xx is an error with the status in it.
 */
export function api<T = unknown>(method: string, path: string, body?: unknown, host = "h1"): Promise<T> {
  const headers = { "Content-Type": method === "PATCH" ? "application/merge-patch+json" : "application/json" };
  const options = { host: addressOf(host), port: 6443, method, path, headers, agent: false, ...credentials() };
  return new Promise((resolve, reject) => {
    request({ ...options, signal: AbortSignal.timeout(60_000) }, (answer) => {
      text(answer).then((said) => {
        const status = answer.statusCode ?? 0;
        if (status >= 300) throw new Error(`${method} ${path}: ${String(status)} ${said}`);
        resolve((answer.headers["content-type"]?.includes("json") ? JSON.parse(said) : said) as T);
      }).catch(reject);
    }).on("error", reject).end(body === undefined ? undefined : JSON.stringify(body));
  });
}
