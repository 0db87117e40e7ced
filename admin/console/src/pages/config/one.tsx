// One ConfigMap or Secret.

import { Eye, EyeOff, FileCog, Pencil, Trash2 } from "lucide-preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { url } from "../../api/client";
import { configMaps, secrets, type ConfigMap, type Kind, type Secret } from "../../api/kinds";
import { useRights } from "../../api/rights";
import { useObject } from "../../api/watch";
import { reviewChange } from "../../editor/change";
import { ManagedNote } from "../../editor/managed";
import { ObjectYaml } from "../../editor/object";
import { go, useHold } from "../../frame/place";
import { Button, ButtonLink } from "../../ui/button";
import { Ago, Badge } from "../../ui/marks";
import { Await, Empty, Note } from "../../ui/notes";
import { Card, PageHeader, Tabs } from "../../ui/page";
import { removeObject } from "../objects/remove";
import { Effects } from "./effects";
import { entriesOf, valuesOf, type ConfigKind } from "./entries";
import { checked, fieldsOf, Key, KeyFields } from "./keys";
import { UserLinks, UserList, useUsers, type User } from "./users";

type Config = ConfigMap | Secret;

export const kindsByName: Record<ConfigKind, Kind<Config>> = { ConfigMap: configMaps, Secret: secrets };

export function OneConfig(
  { kind, namespace, name, tab }: { kind: ConfigKind; namespace: string; name: string; tab?: string },
) {
  const of = kindsByName[kind];
  const live = useObject(of, namespace, name);
  const object = live.value;
  const { may } = useRights(namespace);
  const lookUp = useUsers(namespace), users = lookUp.value?.({ kind, namespace, name }) ?? [];
  const [editing, setEditing] = useState<{ base: Config; revealed: string[] }>();
  const here = url`#/config/${namespace}/${kind}/${name}`;
  const used = users.length > 0 && <Note tone="warn" title="It is in use"><UserLinks users={users} most={10} /></Note>;
  const remove = () => {
    removeObject(of, { namespace, name, metadata: object?.metadata }, () => { go("#/config"); }, used);
  };
  const keys = (shown: Config | null) => {
    // The form outlives the object, so that what was typed is not lost.
    if (editing) {
      return <Editing kind={kind} {...editing} users={users} gone={!shown} close={() => { setEditing(undefined); }} />;
    }
    if (!shown) {
      return (
        <Card flush>
          <Empty icon={FileCog} title={`There is no ${kind} ${name} in ${namespace}`}
            action={<ButtonLink href="#/config">Configuration</ButtonLink>} />
        </Card>
      );
    }
    const editable = may("update", of, { name }) && !shown.immutable;
    return (
      <Keys kind={kind} object={shown}
        edit={editable ? (revealed) => { setEditing({ base: shown, revealed }); } : undefined} />
    );
  };
  useEffect(() => { setEditing(undefined); }, [tab]);
  return (
    <>
      <PageHeader title={name} above={[["Configuration", "#/config"]]}
        badges={object?.immutable && <Badge title="Its values cannot be changed. Make another one.">Immutable</Badge>}
        actions={object && may("delete", of, { name }) && <Button icon={Trash2} onClick={remove}>Delete</Button>}>
        {kind} in {namespace}{object && "type" in object && object.type !== "Opaque" && ` · ${object.type ?? ""}`}
        {object && <> · created <Ago time={object.metadata.creationTimestamp} /></>}
      </PageHeader>
      <Tabs label={`Parts of this ${kind}`}
        tabs={[
          { label: "Keys", href: here, current: tab !== "yaml" },
          { label: "YAML", href: `${here}/yaml`, current: tab === "yaml" },
        ]} />
      {tab === "yaml" ? <ObjectYaml kind={of} namespace={namespace} name={name} /> : (
        <Await live={live}>
          {(shown) => (
            <div class="split">
              <div class="stack">{shown && <ManagedNote object={shown} />}{keys(shown)}</div>
              <Card title="Used by">
                <Await live={lookUp}>
                  {() => (users.length > 0
                    ? <UserList users={users} />
                    : <p class="soft">No application, Ingress, Gateway or Source in {namespace} names it.</p>)}
                </Await>
              </Card>
            </div>
          )}
        </Await>
      )}
    </>
  );
}

function Keys({ kind, object, edit }: { kind: ConfigKind; object: Config; edit?: (revealed: string[]) => void }) {
  const entries = useMemo(() => entriesOf(kind, object), [kind, object]);
  const [revealed, setRevealed] = useState<string[]>([]);
  const texts = entries.filter(({ value }) => typeof value === "string").map(({ key }) => key);
  const all = texts.every((key) => revealed.includes(key));
  const actions = (
    <>
      {texts.length > 0 && (
        <Button small icon={all ? EyeOff : Eye} onClick={() => { setRevealed(all ? [] : texts); }}>
          {all ? "Hide all" : "Reveal all"}
        </Button>
      )}
      {edit && <Button small icon={Pencil} onClick={() => { edit(kind === "Secret" ? revealed : texts); }}>Edit</Button>}
    </>
  );
  if (entries.length === 0) return <Card title="Keys" actions={actions} flush><Empty title="It has no keys" /></Card>;
  return (
    <Card title="Keys" actions={actions} flush>
      <ul class="plain">
        {entries.map((entry) => (
          <Key key={entry.key} entry={entry} revealed={revealed.includes(entry.key)}
            reveal={(on) => {
              setRevealed(on ? [...revealed, entry.key] : revealed.filter((key) => key !== entry.key));
            }} />
        ))}
      </ul>
    </Card>
  );
}

interface EditingProps {
  kind: ConfigKind;
  base: Config;
  revealed: string[];
  users: User[];
  gone: boolean;
  close: () => void;
}

function Editing({ kind, base, revealed, users, gone, close }: EditingProps) {
  const [first] = useState(() => fieldsOf(entriesOf(kind, base), (key) => revealed.includes(key)));
  const [fields, setFields] = useState(first);
  const dirty = fields.length !== first.length || fields.some(({ key, value }, i) =>
    key !== first[i]?.key || value !== first[i].value);
  useHold(dirty);
  const review = () => {
    const entries = checked(fields), note = <Effects before={first} after={entries} users={users} />;
    reviewChange({ kind: kindsByName[kind], base, edited: { ...base, ...valuesOf(kind, entries) }, note, onSaved: close });
  };
  const actions = (
    <>
      <Button small onClick={close}>{dirty ? "Discard changes" : "Cancel"}</Button>
      <Button small look="primary" disabled={!dirty} onClick={review}>Review changes</Button>
    </>
  );
  return (
    <Card title="Keys" actions={actions} flush>
      {gone && <Note tone="bad" title={`This ${kind} has been deleted`}>Copy your values if you want to keep them.</Note>}
      <KeyFields fields={fields} onFields={setFields} />
    </Card>
  );
}
