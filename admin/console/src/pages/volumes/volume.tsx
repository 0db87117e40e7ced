// The page of one volume: #/volume/NAMESPACE/NAME[/points|/files].

import { Database } from "lucide-preact";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { user } from "../../api/session";
import { useProblemsOf, useUsage } from "../../api/site";
import type { PageProps } from "../../frame/routes";
import { bytes } from "../../model/format";
import { linkTo } from "../../model/links";
import { borrowersOf, folderOf } from "../../model/volumes";
import { ButtonLink } from "../../ui/button";
import { Chart } from "../../ui/chart";
import { Events } from "../../ui/events";
import { Ago, Badge } from "../../ui/marks";
import { Menu } from "../../ui/menu";
import { Await, Empty, Note, Prose } from "../../ui/notes";
import { Card, Facts, PageHeader, Tabs } from "../../ui/page";
import { ProblemCard } from "../problems/list";
import { useActions } from "./actions";
import { persistentVolumes } from "./api";
import { Copies } from "./copies";
import { Files } from "./files";
import { useHolding, usePromptAnswers } from "./holdings";
import { KeptOf } from "./kept";
import { claimState, isLost, kindOf, lacksFiles, makerOf, type Holding } from "./model";
import { Offer, Use, UsedBy } from "./parts";
import { PointList } from "./points";
import { SnapshotsOf } from "./snapshots";
import { Tasks } from "./tasks";

const above: [string, string][] = [["Volumes", "#/volumes"]];

export function Volume({ parts: [namespace = "", name = "", tab] }: PageProps) {
  const live = useHolding(namespace, name), holding = live.value;
  const created = Date.parse(holding?.claim.metadata.creationTimestamp ?? ""); // earlier tasks were about another claim
  const home = url`#/volume/${namespace}/${name}`, points = tab === "points", files = tab === "files";
  const browsable = useRights(namespace).may("create", kinds.pods) && !!holding?.volume;
  usePromptAnswers(namespace);
  const missing = (
    <Card flush>
      <Empty icon={Database} title={`There is no claim ${name} in ${namespace}`}
        action={<ButtonLink href="#/volumes">All volumes</ButtonLink>} />
    </Card>
  );
  return (
    <>
      {holding ? <Header holding={holding} /> : <PageHeader title={name} above={above} />}
      <Tabs label="Parts of the volume" tabs={[
        { label: "Overview", href: home, current: !points && !files },
        (browsable || files) && { label: "Files", href: `${home}/files`, current: files },
        { label: "Restore points", href: `${home}/points`, current: points },
      ]} />
      <Tasks about={({ claims, ended }) => !!claims?.includes(`${namespace}/${name}`) && !(ended && Date.parse(ended) < created)} />
      {points ? <PointList namespace={namespace} of={name} />
        : files ? <Files namespace={namespace} claim={name} object={holding?.claim} />
        : <Await live={live}>{(found) => (found ? <Details holding={found} /> : missing)}</Await>}
      {!points && holding === null && <KeptOf namespace={namespace} name={name} />}
    </>
  );
}

function Header({ holding }: { holding: Holding }) {
  const { namespace, alias, volume } = holding, { text, tone } = claimState(holding);
  const { snapshot, grow, move, remove } = useActions(holding);
  const actions = (
    <><Offer item={snapshot} /><Offer item={grow} /><Offer item={move} /><Menu label="More actions" items={[remove]} /></>
  );
  return (
    <PageHeader title={alias} above={above} badges={<Badge tone={tone}>{text}</Badge>} actions={actions}>
      {volume ? `A ${kindOf(volume)} volume` : "A claim"} in {namespace}
    </PageHeader>
  );
}

function Details({ holding }: { holding: Holding }) {
  const { namespace, name, claim, volume } = holding;
  const problems = useProblemsOf(namespace, (object) => object.kind === kinds.claims.kind && object.name === name);
  return (
    <>
      <Trouble holding={holding} />
      <ProblemCard problems={problems} />
      <div class="split">
        <div class="stack">
          {volume && !volume.away && !volume.removed && <History holding={holding} />}
          {volume?.kind === "replicated" && <SnapshotsOf holding={holding} />}
          <KeptOf namespace={namespace} name={name} />
        </div>
        <div class="stack">
          {volume && !isLost(volume) && <Copies volume={volume} />}
          <About holding={holding} />
        </div>
      </div>
      <Card flush title="Events">
        <Events namespace={namespace} about={({ uid }) => uid === claim.metadata.uid} most={5} />
      </Card>
    </>
  );
}

/** Why the volume is not at work, with the way out. */
function Trouble({ holding }: { holding: Holding }) {
  const { claim, volume, pods } = holding, { promote, grow } = useActions(holding);
  const backups = user.value?.admin && <ButtonLink href="#/volumes/backups">Show backups</ButtonLink>;
  if (claim.metadata.deletionTimestamp) {
    const names = pods.map((pod) => pod.name).join(", ");
    const borrowers = borrowersOf(claim).join(", ");
    const when = borrowers ? `when these projects are down: ${borrowers}` : `with its last pod${names && `: ${names}`}`;
    return <Note tone="warn" title="It is being deleted">It goes {when}.</Note>;
  }
  if (lacksFiles(volume)) {
    return (
      <Note tone="warn" title="No pod gets this volume until it has its files" action={volume?.restoring && backups}>
        {volume?.restoring
          ? "They come from a backup. If that restore was cut off, ask for it again: it goes on with what is missing."
          : <Prose text="They come from `rookery volumes import` or `rookery compose up`." />}
      </Note>
    );
  }
  if (isLost(volume)) {
    return (
      <Note tone="bad" title={`Its files were on ${volume?.peer ?? ""}, which was removed`} action={backups}>
        A local volume has no copy. Delete the claim, and restore it from a backup or begin with an empty one.
      </Note>
    );
  }
  if (volume?.waits) {
    return (
      <Note tone="bad" title="No pod gets this volume" action={<Offer item={promote} />}>
        <Prose text={`It ${volume.waits}.`} />{!promote && !user.value?.admin && " An administrator can decide how it goes on."}
      </Note>
    );
  }
  if (claimState(holding).is === "nearly-full") {
    return <Note tone="warn" title="It is nearly full" action={<Offer item={grow} />}>When it is full, writes fail.</Note>;
  }
  if (claim.spec?.volumeName) return null;
  return pods.length > 0
    ? <Note tone="warn" title="It has no volume yet">If that lasts, the events of the claim or of its pod say why.</Note>
    : <Note tone="idle" title="Its volume is created when the first pod uses the claim" />;
}

function History({ holding: { namespace, name, size } }: { holding: Holding }) {
  return (
    <Card>
      <Await live={useUsage(namespace, { of: "volumes", name })}>
        {(usage) => (
          <Chart title="Use" usage={usage} format={bytes} limit={size}
            metric={usage.volumes?.find((series) => series.name === name)?.disk} />
        )}
      </Await>
    </Card>
  );
}

function About({ holding }: { holding: Holding }) {
  const { namespace, name, claim, applications } = holding, { volumeName, storageClassName, dataSource } = claim.spec ?? {};
  const readable = useRights("").may("list", persistentVolumes);
  const yaml = url`#/object/${namespace}/${kinds.claims.resource}/${name}`;
  return (
    <Card title="Details" actions={<ButtonLink small look="quiet" href={yaml}>YAML</ButtonLink>}>
      <Facts facts={[
        ["Use", <Use holding={holding} />],
        ["Path", folderOf(claim)?.where],
        ["Used by", applications.length + borrowersOf(claim).length > 0 ? <UsedBy holding={holding} /> : "nothing"],
        ["Claim", holding.alias === name ? undefined : name],
        ["Class", storageClassName],
        ["Made from", dataSource && `${dataSource.kind} ${dataSource.name}`],
        ["Comes from", makerOf(claim)],
        ["Created", <Ago time={claim.metadata.creationTimestamp} />],
        ["Volume", volumeName && readable
          ? <a class="small" href={linkTo({ kind: "PersistentVolume", name: volumeName })}>{volumeName}</a>
          : volumeName],
      ]} />
    </Card>
  );
}
