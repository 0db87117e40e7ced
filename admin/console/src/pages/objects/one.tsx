// One object of any kind.

import { Trash2 } from "lucide-preact";
import { url } from "../../api/client";
import { events, pathOf, type Stored } from "../../api/kinds";
import type { Live } from "../../api/live";
import { usePoll } from "../../api/poll";
import { useRights } from "../../api/rights";
import { useObject } from "../../api/watch";
import { idOf, type Served } from "../../editor/discovery";
import { ObjectYaml, YamlCard } from "../../editor/object";
import { go } from "../../frame/place";
import { linkTo } from "../../model/links";
import { Button, ButtonLink } from "../../ui/button";
import { Events } from "../../ui/events";
import { Ago } from "../../ui/marks";
import { Await, Note } from "../../ui/notes";
import { Card, PageHeader, Tabs } from "../../ui/page";
import { isPermanent, removeObject } from "./remove";

interface Props {
  kind: Served;
  namespace: string;
  name: string;
}

/** For the kinds that cannot be watched, such as metrics. Nobody writes these. */
export function Computed({ kind, namespace, name }: Props) {
  const path = pathOf(kind, namespace, name), live: Live<Stored> = usePoll(path, 10);
  return (
    <>
      <PageHeader title={name} above={above(kind)}>{namespace}</PageHeader>
      <Await live={live}>{(object) => <YamlCard object={object} path={path} />}</Await>
    </>
  );
}

const listOf = (kind: Served) => url`#/objects/${idOf(kind)}`;
const above = (kind: Served): [string, string][] => [["All objects", "#/objects"], [kind.kind, listOf(kind)]];

export function One({ kind, namespace, name, tab }: Props & { tab?: string }) {
  const metadata = useObject(kind, namespace, name).value?.metadata, { may } = useRights(namespace);
  const here = url`#/object/${namespace || "-"}/${idOf(kind)}/${name}`;
  // A custom kind may have the name of one that has its own page.
  const page = /^(|apps|batch|delivery\.rookery\.io)$/.test(kind.group)
    ? linkTo({ kind: kind.kind, namespace, name })
    : undefined;
  const actions = metadata && (
    <>
      {page && !page.startsWith("#/object/") && <ButtonLink href={page}>Open its page</ButtonLink>}
      {kind.verbs.includes("delete") && may("delete", kind, { name }) && !metadata.deletionTimestamp && !isPermanent(kind, name) && (
        <Button icon={Trash2} onClick={() => {
          removeObject(kind, { namespace, name, metadata }, () => { go(listOf(kind)); });
        }}>Delete</Button>
      )}
    </>
  );
  return (
    <>
      <PageHeader title={name} above={above(kind)} actions={actions}>
        {metadata && (
          <>{kind.kind}{namespace && ` in ${namespace}`} · created <Ago time={metadata.creationTimestamp} /></>
        )}
      </PageHeader>
      {metadata?.deletionTimestamp && (
        <Note tone="busy" title="It is being deleted">
          {metadata.finalizers && `It waits for the finalizers ${metadata.finalizers.join(", ")}.`}
        </Note>
      )}
      <Tabs label="Parts of this object" tabs={[
        { label: "YAML", href: here, current: tab !== "events" },
        may("list", events) && { label: "Events", href: `${here}/events`, current: tab === "events" },
      ]} />
      {tab === "events"
        ? <Card flush><Events namespace={namespace}
          about={(object) => object.kind === kind.kind && object.name === name} /></Card>
        : <ObjectYaml kind={kind} namespace={namespace} name={name} />}
    </>
  );
}
