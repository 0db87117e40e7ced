// The narrow cards of the overview.

import { FileCog, Globe, KeyRound, Network } from "lucide-preact";
import * as kinds from "../../api/kinds";
import { managerOf } from "../../editor/manager";
import type { Address } from "../../model/addresses";
import type { Application, Workload } from "../../model/applications";
import { count } from "../../model/format";
import { withShortDigest } from "../../model/images";
import { linkTo } from "../../model/links";
import { AddressLink, Ago, Badge, CopyButton } from "../../ui/marks";
import { Card, Facts } from "../../ui/page";
import { configurationOf, isService, type Subject } from "./family";
import { Machine } from "./pods";
import { linkOf, useAutoscaler, useNames, useVersions, useWays } from "./related";
import { tabOf } from "./tabs";

const ways: Record<Address["via"], string> = {
  Ingress: "Ingress", HTTPRoute: "Gateway", LoadBalancer: "Load balancer", NodePort: "Port on every machine",
  cluster: "Inside the cluster",
};

export function Addresses({ app }: { app: Application }) {
  return (
    <Card title="Addresses">
      <ul class="app-list plain">
        {app.addresses.map((address) => {
          const Icon = address.via === "cluster" ? Network : Globe;
          return (
            <li key={address.text}>
              <span class="app-icon"><Icon size={16} aria-hidden /></span>
              <div class="app-item">
                <AddressLink address={address} />
                <span class="soft small">{ways[address.via]}{address.to && `, to port ${address.to}`}</span>
              </div>
              <CopyButton text={address.link ?? address.text} label={`Copy ${address.text}`} />
            </li>
          );
        })}
      </ul>
    </Card>
  );
}

function strategyOf(object: Workload): string | undefined {
  const { "rookery.io/update": way, "rookery.io/undo": undo } = object.metadata.annotations ?? {};
  const named = (type?: string) =>
    (type === "RollingUpdate" ? "Rolling" : type ?? "") + (undo === "auto" ? ", rolled back on failure" : "");
  switch (object.kind) {
    case "Deployment": return way && object.spec?.strategy?.type !== "Recreate" ? way : named(object.spec?.strategy?.type);
    case "StatefulSet": case "DaemonSet": return named(object.spec?.updateStrategy?.type);
    default: return undefined;
  }
}

function Links({ objects }: { objects: kinds.Stored[] }) {
  const link = (one: kinds.Stored) => <a key={one.metadata.uid} href={linkOf(one)}>{one.kind} {one.metadata.name}</a>;
  return <div class="app-item">{objects.map(link)}</div>;
}

export function Details({ app }: { app: Subject }) {
  const service = isService(app), autoscaler = useAutoscaler(app);
  const manager = service ? undefined : managerOf(app.object.metadata); // the header of a service names its project
  const network = [...useWays(app), ...app.services];
  const pod = app.object.kind === "Pod" ? app.object : undefined;
  const managed = manager && `${manager.what.replace(/^the /, "")} ${manager.name}`;
  const range = autoscaler && `${autoscaler.spec?.minReplicas ?? 1} to ${count(autoscaler.spec?.maxReplicas ?? 1, "pod")}`;
  return (
    <Card title="Details">
      <Facts facts={[
        ["Image", app.images.map((one) => <div key={one} class="app-wrap" title={one}>{withShortDigest(one)}</div>)],
        ["Managed by", manager?.href ? <a href={manager.href}>{managed}</a> : managed],
        ["Autoscaler", autoscaler && <a href={linkOf(autoscaler)}>{range}</a>],
        ["Updates", strategyOf(app.object)],
        ["Machine", pod?.spec?.nodeName && <Machine name={pod.spec.nodeName} />],
        ["IP address", pod?.status?.podIPs?.map(({ ip }) => ip).join(", ")],
        ["Network", !service && (network.length > 0 ? <Links objects={network} /> : !app.kind.endsWith("Job") && "No Service")],
        ["Created", <Ago key="created" time={app.object.metadata.creationTimestamp} />],
      ]} />
    </Card>
  );
}

export function NewestVersions({ app }: { app: Subject }) {
  const versions = useVersions(app).value ?? [];
  if (versions.length === 0) return null;
  return (
    <Card title="Versions" actions={<a href={tabOf(app, "versions")}>All versions</a>}>
      <ul class="app-list plain">
        {versions.slice(0, 3).map(({ number, summary, created, pods }) => (
          <li key={number}>
            <span class="app-icon number">{number}</span>
            <div class="app-item">
              <a class="clip" href={tabOf(app, "versions", number)} title={summary}>{summary}</a>
              <span class="soft small"><Ago time={created} /></span>
            </div>
            {pods.length > 0 && <Badge tone="accent">{count(pods.length, isService(app) ? "container" : "pod")}</Badge>}
          </li>
        ))}
      </ul>
    </Card>
  );
}

export function Configuration({ app }: { app: Application }) {
  const uses = configurationOf(app), { namespace } = app;
  const has = (wanted: string) => uses.some(({ kind }) => kind === wanted);
  const names = {
    ConfigMap: useNames(kinds.configMaps, namespace, has("ConfigMap")),
    Secret: useNames(kinds.secrets, namespace, has("Secret")),
  };
  if (uses.length === 0) return null;
  return (
    <Card title="Configuration">
      <ul class="app-list plain">
        {uses.map(({ kind, name, as, optional }) => {
          const Icon = kind === "Secret" ? KeyRound : FileCog, exists = names[kind]?.includes(name);
          return (
            <li key={kind + name}>
              <span class="app-icon"><Icon size={16} aria-hidden /></span>
              <div class="app-item">
                {exists ? <a href={linkTo({ kind, namespace, name })}>{name}</a> : <span>{name}</span>}
                <span class="soft small">{kind}, as {as.join(" and ")}</span>
              </div>
              {exists === false && <Badge tone={optional ? "idle" : "bad"}>{optional ? "Absent" : "Missing"}</Badge>}
            </li>
          );
        })}
      </ul>
    </Card>
  );
}
