// Allowing the ports that a revision was refused for, as `rookery sync set --allow-ports` does.

import { merge, read, url } from "../../api/client";
import type { Stored } from "../../api/kinds";
import { useRights } from "../../api/rights";
import { Button } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import type { Source } from "./model";
import { ask } from "./request";

const annotation = "rookery.io/allow-ports";

/** The namespace's users can influence the status. So only port numbers are taken from it, and all of them are shown. */
const isPort = (port: string) => /^\d{1,5}(-\d{1,5})?\/(tcp|udp|sctp)$/.test(port);

/** The button for an administrator, if the Source lacks ports. */
export function useAllowPorts({ metadata: { namespace = "", name }, status }: Source) {
  const ports = status?.failures?.find((failure) => failure.ports)?.ports?.split(",").filter(isPort);
  return useRights("").admin && ports && <Button small onClick={() => { allow(namespace, name, ports); }}>Allow ports…</Button>;
}

function allow(namespace: string, name: string, ports: string[]) {
  confirmThen({
    title: `Allow these ports for ${namespace}?`, action: "Allow",
    body: (
      <>
        <ul>{ports.map((port) => <li key={port}><code>{port}</code></li>)}</ul>
        <p>All users and Sources of the namespace {namespace} may then open them on every machine. Allow only ports that you expect.</p>
      </>
    ),
    async run() {
      const path = url`/api/v1/namespaces/${namespace}`, { resourceVersion, annotations } = (await read<Stored>(path)).metadata;
      const all = new Set([...annotations?.[annotation]?.split(",") ?? [], ...ports]);
      await merge(path, { metadata: { resourceVersion, annotations: { [annotation]: [...all].join() } } });
      await ask(namespace, name, {});
    },
  });
}
