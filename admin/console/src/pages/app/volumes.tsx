// The volumes of an application, with their use and the age of their copies.

import * as kinds from "../../api/kinds";
import { useVolumes, type Copy, type Volume } from "../../api/site";
import type { Application } from "../../model/applications";
import { bytes, byText } from "../../model/format";
import { linkTo } from "../../model/links";
import { claimOf } from "../../model/volumes";
import { ClaimName } from "../../ui/claim-name";
import { Ago, Badge, Meter, StateMark } from "../../ui/marks";
import { Card } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { ordinalOf, usesClaim } from "./family";
import { Machine, StateCell } from "./pods";
import { useAllowed } from "./related";

interface Row {
  name: string;
  claim?: kinds.Claim;
  volume?: Volume;
}

/** Where the containers mount a claim. */
function pathsOf(app: Application, claim: string): string {
  const paths = [app.template, ...app.pods].flatMap(({ spec }) => {
    const names = spec?.volumes?.filter((v) => claimOf(v) === claim).map((v) => v.name) ?? [];
    return spec?.containers.flatMap((c) => c.volumeMounts ?? []).filter((m) => names.includes(m.name)) ?? [];
  });
  const idle = ordinalOf(app, claim) !== undefined && !app.claims.includes(claim);
  return idle ? "Kept for a pod that does not run" : [...new Set(paths.map((m) => m.mountPath))].join(", ");
}

/** Whether it has claims in its own namespace. */
export const hasClaims = ({ claims, object }: Application) =>
  claims.some((name) => !name.includes("/")) || (object.kind === "StatefulSet" && !!object.spec?.volumeClaimTemplates?.length);

export function Volumes({ app }: { app: Application }) {
  return app.claims.length > 0 || hasClaims(app) ? <VolumeTable app={app} /> : null;
}

function VolumeTable({ app }: { app: Application }) {
  const { namespace } = app;
  const claims = useAllowed(kinds.claims, namespace).value, { value: volumes, failure } = useVolumes(namespace);
  if (!claims || failure?.code === 403) return null;
  const names = new Set([...app.claims, ...claims.map((c) => c.metadata.name).filter((name) => usesClaim(app, name))]);
  const rows = [...names].sort(byText).map((name): Row => {
    const claim = claims.find(({ metadata }) => metadata.name === name);
    return { name, claim, volume: volumes?.find((volume) => volume.name === claim?.spec?.volumeName) };
  });
  const link = ({ name, claim }: Row) => {
    const { kind } = kinds.claims, [owner, borrowed] = name.split("/");
    return borrowed ? linkTo({ kind, namespace: owner, name: borrowed }) : claim && linkTo({ kind, namespace, name });
  };
  return rows.length > 0 && (
    <Card title="Volumes" flush>
      <Table label="Volumes" rows={rows} rowKey={({ name }) => name} empty={null} columns={[
        { title: "Name", cell: (row) => (
          <Name href={link(row)} sub={pathsOf(app, row.name)}><ClaimName claim={row.name} namespace={namespace} /></Name>
        ) },
        { title: "Use", cell: (row) => <Use {...row} /> },
        { title: "Machine", cell: ({ volume }) => <Machine name={volume?.peer} /> },
        { title: "Copies", cell: ({ volume }) => volume && <Copies volume={volume} /> },
      ]} />
    </Card>
  );
}

function Use({ name, claim, volume }: Row) {
  if (name.includes("/")) return <>Shared by project {name.split("/")[0]}</>;
  if (!claim) return <StateMark state={{ text: "No such claim", tone: "bad" }} />;
  const { phase = "Pending", capacity } = claim.status ?? {};
  if (phase !== "Bound") return <StateMark state={{ text: phase, tone: "warn" }} />;
  const unlimited = claim.metadata.annotations?.["rookery.io/size-limit"] === "none"; // its request is only nominal
  if (volume?.used === undefined) return <>{unlimited ? "No size limit" : capacity?.storage}</>;
  if (unlimited) return <>{bytes(volume.used)} <span class="soft">without a limit</span></>;
  const text = `${bytes(volume.used)} of ${bytes(volume.bytes)}`;
  const meter = <Meter label={`Use of ${name}`} value={volume.used} max={volume.bytes} text={text} />;
  return <><span class="number">{text}</span>{meter}</>;
}

function Copies({ volume: { copies = [], waits } }: { volume: Volume }) {
  if (waits) return <StateCell state={{ text: "Waits", tone: "warn", detail: waits }} />;
  if (copies.length === 0) return <span class="soft">None</span>;
  const age = ({ at, unknown, synchronous }: Copy) =>
    (at ? (synchronous ? "in sync" : <Ago time={at} />) : unknown ? "unknown" : "none yet");
  return (
    <div class="row">
      {copies.map((copy) => (
        <Badge key={copy.peer} tone={copy.at && !copy.outdated ? "idle" : "warn"} title={copy.unknown}>
          {copy.peer}: {age(copy)}{copy.outdated && ", outdated"}
        </Badge>
      ))}
    </div>
  );
}
