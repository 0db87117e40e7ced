// What no page may do in any walk, and where the console's files come from.
import type { BrowserContext } from "@playwright/test";
import { existsSync, readFileSync } from "node:fs";
import { extname, join } from "node:path";
import { gunzipSync } from "node:zlib";
import { peerHosts } from "./lab";

/** Adds to offences each uncaught error, CSP violation, alert(), and request to anything but a peer. */
export async function guard(context: BrowserContext, offences: string[]) {
  const allowed = peerHosts();
  const requested = (address: string) => {
    const { protocol, host } = new URL(address);
    const local = ["data:", "blob:", "about:", "chrome-error:"].includes(protocol);
    if (!local && !allowed.includes(host)) offences.push(`a request to ${address}`);
  };
  context.on("request", (request) => { requested(request.url()); });
  context.on("page", (page) => page.on("websocket", (socket) => { requested(socket.url()); }));
  context.on("weberror", (event) => offences.push(`uncaught: ${event.error().stack ?? event.error().message}`));
  context.on("dialog", (dialog) => {
    if (["alert", "prompt"].includes(dialog.type())) offences.push(`${dialog.type()}("${dialog.message()}")`);
    // "Leave this page?" is accepted, unless the test's own listener has answered by then.
    setTimeout(() => void dialog.accept().catch(() => undefined), 100);
  });
  await context.addInitScript(() => {
    addEventListener("securitypolicyviolation", (event) => {
      reportError(new Error(`the CSP's ${event.effectiveDirective} has refused ${event.blockedURI}`));
    });
  });
}

const types: Record<string, string> = {
  ".html": "text/html; charset=utf-8", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml",
};

/** Answers /console/ from the bundler's output in dist. The headers of the page, its CSP too, are still the peer's. */
export async function serveFrom(context: BrowserContext, dist: string) {
  // A page that came from no address is not of the LAN for Chromium, which then asks before it may connect there.
  for (const host of peerHosts()) await context.grantPermissions(["local-network-access"], { origin: `https://${host}` });
  await context.route(/^https:\/\/[^/]+\/console\//, async (route) => {
    const name = new URL(route.request().url()).pathname.slice("/console/".length) || "index.html";
    const file = join(dist, name);
    if (!existsSync(file) && !existsSync(`${file}.gz`)) return route.fallback();
    const body = existsSync(file) ? readFileSync(file) : gunzipSync(readFileSync(`${file}.gz`));
    const headers: Record<string, string> = { "content-type": types[extname(name)] ?? "application/octet-stream" };
    if (name === "index.html") {
      const peers = await route.fetch({ headers: {} }).catch(() => undefined);
      if (!peers) return route.abort("connectionfailed");
      headers["content-security-policy"] = peers.headers()["content-security-policy"] ?? "";
    }
    return route.fulfill({ body, headers });
  });
}
