// The versions of a workload, their differences, and the way back to one.

import { DatabaseBackup, History, Undo2 } from "lucide-preact";
import { useState } from "preact/hooks";
import { useRights } from "../../api/rights";
import { Diff } from "../../editor/diff";
import { toYaml } from "../../editor/yaml";
import type { Application } from "../../model/applications";
import { count } from "../../model/format";
import { Button } from "../../ui/button";
import { SelectField } from "../../ui/form";
import { Ago, Badge } from "../../ui/marks";
import { Await, Empty, Note } from "../../ui/notes";
import { Card, Facts } from "../../ui/page";
import { undo } from "../problems/undo";
import { dataOf, type Version } from "./history";
import { checkpoints, useCheckpoints, useMay, useVersions } from "./related";
import { tabOf } from "./tabs";

/** `chosen` is a revision, or NaN for the newest. */
export function Versions({ app, chosen }: { app: Application; chosen: number }) {
  const saved = useCheckpoints(app);
  return (
    <Await live={useVersions(app)}>
      {(all) => {
        const shown = all.find(({ number }) => number === chosen) ?? all[0];
        if (!shown) return <Card flush><Empty icon={History} title="No versions yet" /></Card>;
        const item = (version: Version) => (
          <li key={version.hash}>
            <a class="app-version" href={tabOf(app, "versions", version.number)}
              aria-current={version === shown || undefined}>
              <span class="app-icon number"><span class="hidden-text">Revision </span>{version.number}</span>
              <span class="app-item">
                <span class="clip" title={version.summary}>{version.summary}</span>
                <span class="soft small">
                  <Ago time={version.created} />{dataOf(app, version, saved) && ", with its data"}
                </span>
              </span>
              {version.pods.length > 0 && <Badge tone="accent">{count(version.pods.length, "pod")}</Badge>}
            </a>
          </li>
        );
        return (
          <>
            {chosen > 0 && chosen !== shown.number && (
              <Note tone="idle">There is no revision {chosen} any more. A version that returns gets a new number.</Note>
            )}
            <div class="split app-versions">
              <Card flush class="app-history"><ol class="plain" aria-label="Versions">{all.map(item)}</ol></Card>
              <OneVersion key={shown.hash} app={app} all={all} version={shown} />
            </div>
          </>
        );
      }}
    </Await>
  );
}

function OneVersion({ app, all, version }: { app: Application; all: Version[]; version: Version }) {
  const [picked, setPicked] = useState<string>();
  const others = all.filter((one) => one !== version), newest = version === all[0];
  const other = others.find(({ hash }) => hash === picked) ??
    others.find(({ number }) => number < version.number) ?? others.at(-1);
  const [older, newer] = other && other.number > version.number ? [version, other] : [other, version];
  const data = dataOf(app, version, useCheckpoints(app));
  const back = useMay(app)("patch") && !newest, withData = useRights(app.namespace).may("update", checkpoints) && data;
  const go = (more?: { withData: true }) => undo(app, { revision: version.number, ...more });
  const actions = (
    <>
      {newest && <Badge>Newest</Badge>}
      {withData && !data.spec.by?.startsWith("source ") && (
        <Button small icon={DatabaseBackup} onClick={() => go({ withData: true })}>Go back with its data</Button>
      )}
      {back && <Button small icon={Undo2} onClick={() => go()}>Go back to this version</Button>}
    </>
  );
  return (
    <Card title={`Revision ${version.number}`} actions={actions}>
      <Facts facts={[
        ["Image", version.template.spec?.containers.map((c) => <div key={c.name} class="app-wrap">{c.image}</div>)],
        ["Created", <Ago key="created" time={version.created} />],
        ["Cause", version.cause],
        ["Its data", data && <>Saved <Ago time={data.status?.takenAt} />, before the next update</>],
      ]} />
      {older ? (
        <>
          <div class="row apart">
            <h3>From revision {older.number} to {newer.number}</h3>
            {others.length > 1 && (
              <SelectField label="Compare with" bare value={other?.hash ?? ""} onValue={setPicked}
                options={others.map(({ hash, number }) => [hash, `Compare with revision ${number}`] as const)} />
            )}
          </div>
          <Diff before={toYaml(older.template)} after={toYaml(newer.template)} />
        </>
      ) : <p class="soft">This is the only version. Each change of the pods' settings makes a new one.</p>}
    </Card>
  );
}
