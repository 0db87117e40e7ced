// A Git repository that peers can fetch: Git's own upload-pack behind HTTP, on the lab's client.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { addressOf, run } from "./lab";

export interface Repository {
  /** It needs no login. Its branch is main, and empty until the first commit. */
  url: string;
  /** The same repository, for the password "token" without a user name. */
  privateUrl: string;
  /** Writes these files, deletes those that are null, and returns the hash of the commit. */
  commit: (files: Record<string, string | null>, message?: string) => Promise<string>;
}

function uploadPack(dir: string, request: IncomingMessage, response: ServerResponse) {
  const refs = request.method === "GET";
  response.setHeader("Content-Type", `application/x-git-upload-pack-${refs ? "advertisement" : "result"}`);
  if (refs) response.write("001e# service=git-upload-pack\n0000");
  const git = spawn("git", ["upload-pack", "--stateless-rpc", ...(refs ? ["--advertise-refs"] : []), dir]);
  request.pipe(git.stdin).on("error", () => response.destroy());
  git.stdout.pipe(response);
}

/** Serves a new repository until use returns. */
export async function withRepository(use: (repository: Repository) => Promise<void>) {
  const dir = await mkdtemp(join(tmpdir(), "rookery-walk-"));
  const settings = ["-c", "user.name=Rookery", "-c", "user.email=git@example.org", "-c", "commit.gpgSign=false"];
  const git = (...args: string[]) => run("git", ["-C", dir, ...settings, ...args]);
  await git("init", "--initial-branch=main");
  const server = createServer((request, response) => {
    const refused = request.url?.startsWith("/private/") && request.headers.authorization !== `Basic ${btoa("git:token")}`;
    if (refused) response.writeHead(401).end();
    else uploadPack(dir, request, response);
  });
  await once(server.listen(0, addressOf("client")), "listening");
  const { address, port } = server.address() as AddressInfo;
  await use({
    url: `http://${address}:${String(port)}/site.git`,
    privateUrl: `http://${address}:${String(port)}/private/site.git`,
    async commit(files, message = "Change the site") {
      for (const [name, content] of Object.entries(files)) {
        await mkdir(dirname(join(dir, name)), { recursive: true });
        await (content === null ? rm(join(dir, name)) : writeFile(join(dir, name), content));
      }
      await git("add", "--all");
      await git("commit", "--allow-empty", "--message", message);
      return (await git("rev-parse", "HEAD")).trim();
    },
  });
  server.close().closeAllConnections();
  await rm(dir, { recursive: true });
}
