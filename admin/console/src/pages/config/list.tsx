// The ConfigMaps and Secrets, without their values.

import { FileCog, FileText, KeyRound, Plus } from "lucide-preact";
import { useState } from "preact/hooks";
import { configMaps, secrets } from "../../api/kinds";
import { settled } from "../../api/live";
import { useRights } from "../../api/rights";
import { namespace } from "../../frame/place";
import { byText, duration } from "../../model/format";
import { linkTo } from "../../model/links";
import { ButtonLink } from "../../ui/button";
import { Segments } from "../../ui/form";
import { Await, Empty } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Filter, matches, Name, Table } from "../../ui/table";
import { secondsIn, useListing, type Row } from "../objects/table";
import type { ConfigKind } from "./entries";
import { UserLinks, useUsers } from "./users";

type Item = Row & { kind: ConfigKind };

type Group = ConfigKind | "internal";

/** What the cluster, Helm, Compose and Sources keep for themselves is set apart. */
function groupOf({ kind, name, cells }: Item): Group {
  const internal = kind === "Secret"
    ? ["helm.sh/release.v1", "compose.rookery.io/files", "delivery.rookery.io/revision"].includes(cells.get("Type") ?? "")
    : ["kube-root-ca.crt", "compose-project", "compose-site"].includes(name);
  return internal ? "internal" : kind;
}

const within = (only: Group | "all") =>
  (item: Item) => (only === "all" ? groupOf(item) !== "internal" : groupOf(item) === only);

const types = new Map([
  ["Opaque", ""], ["kubernetes.io/tls", "TLS certificate"], ["kubernetes.io/dockerconfigjson", "registry login"],
]);

function typeOf({ kind, cells }: Item): string {
  const type = cells.get("Type") ?? "";
  return [kind, types.get(type) ?? type].filter(Boolean).join(", ");
}

export function ConfigList() {
  const { may, known } = useRights(namespace.value), withSecrets = may("list", secrets);
  const maps = useListing(configMaps, namespace.value);
  const hidden = useListing(secrets, withSecrets ? namespace.value : null);
  const [filter, setFilter] = useState("");
  const [only, setOnly] = useState<Group | "all">("all");
  const all = [
    ...(maps.value?.rows ?? []).map((row): Item => ({ ...row, kind: "ConfigMap" })),
    ...(hidden.value?.rows ?? []).map((row): Item => ({ ...row, kind: "Secret" })),
  ].sort((a, b) => byText(a.namespace, b.namespace) || byText(a.name, b.name));
  const ready = known && maps.value && (!withSecrets || settled(hidden));
  const option = (group: typeof only, text: string) => [group, `${text} ${all.filter(within(group)).length}`] as const;
  const options = [
    ...(withSecrets
      ? [option("all", "Both"), option("ConfigMap", "ConfigMaps"), option("Secret", "Secrets")]
      : [option("all", "ConfigMaps")]),
    option("internal", "Internal"),
  ];
  const shown = all.filter(within(only)).filter((item) => matches(filter, item.name, item.namespace, typeOf(item)));
  const actions = (
    <>
      {may("create", configMaps) && <ButtonLink icon={Plus} href="#/config/-/ConfigMap">New ConfigMap</ButtonLink>}
      {may("create", secrets) && <ButtonLink icon={Plus} href="#/config/-/Secret">New Secret</ButtonLink>}
    </>
  );
  return (
    <>
      <PageHeader title="Configuration" actions={actions}>
        {known && !withSecrets && "Your role does not allow listing Secrets."}
      </PageHeader>
      <Await live={{ value: ready ? all : undefined, failure: maps.failure ?? hidden.failure }}>
        {() => (
          <>
            <div class="row">
              <Filter label="Filter by name" value={filter} onValue={setFilter} />
              <Segments label="Show" value={only} onValue={setOnly} options={options} />
            </div>
            <Card flush>{only === "all" && !all.some(within(only)) ? <NoConfig /> : <Items items={shown} />}</Card>
          </>
        )}
      </Await>
    </>
  );
}

function NoConfig() {
  return (
    <Empty icon={FileCog} title={namespace.value ? `No configuration in ${namespace.value} yet` : "No configuration yet"}>
      A ConfigMap holds settings, and a Secret passwords and keys. An application reads them as variables or as files.
    </Empty>
  );
}

function Items({ items }: { items: Item[] }) {
  const usersOf = useUsers(namespace.value).value;
  const keys = (item: Item) => Number(item.cells.get("Data"));
  const age = (item: Item) => secondsIn(item.cells.get("Age") ?? "") ?? 0;
  const name = (item: Item) => (
    <div class="config-name">
      {item.kind === "Secret"
        ? <KeyRound size={16} class="soft" aria-hidden />
        : <FileText size={16} class="soft" aria-hidden />}
      <Name href={linkTo(item)} sub={namespace.value ? typeOf(item) : `${item.namespace} · ${typeOf(item)}`}>
        {item.name}
      </Name>
    </div>
  );
  return (
    <Table label="ConfigMaps and Secrets" rows={items} rowKey={(item) => linkTo(item) ?? ""}
      empty={<Empty title="Nothing matches" />} columns={[
      { title: "Name", sort: (item) => item.name, cell: name },
      { title: "Used by", cell: (item) => usersOf && <UserLinks users={usersOf(item)} /> },
      { title: "Keys", numeric: true, minor: true, sort: keys, cell: keys },
      {
        title: "Age", numeric: true, minor: true, sort: age,
        cell: (item) => <span class="soft">{duration(age(item))}</span>,
      },
    ]} />
  );
}
