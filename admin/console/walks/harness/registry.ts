// Image archives, and a registry on the lab's client.
import { expect, test } from "@playwright/test";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { addressOf, built, labCommand } from "./lab";

/** Makes an archive of the sample's program, and returns its path. Each version is another image. */
export async function archiveOf(name: string, version: string): Promise<string> {
  const path = test.info().outputPath(`${version}.tar`);
  await labCommand(["image", "--name", name, "--entrypoint", `/${version}`, "--file", `/${version}=${built("hello")}`, path]);
  return path;
}

/** The peers take only this one without TLS, so only one walk can serve it. */
export const registry = () => `${addressOf("client")}:5000`;

/** Serves a version as NAME:TAG until use returns. */
export async function withImage(name: string, version: string, use: () => Promise<unknown>) {
  const archive = await archiveOf(`localhost/${name}`, version);
  const child = spawn(built("lab"), ["registry", "--listen", registry(), `${name}=${archive}`]), ended = once(child, "close");
  try {
    await expect(() => fetch(`http://${registry()}/v2/`)).toPass({ timeout: 30_000 });
    await use();
  } finally {
    child.kill();
    await ended;
  }
}
