// The YAML of one live object.

import { Download, Eye, EyeOff, Pencil } from "lucide-preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { pathOf, type Kind, type Stored } from "../api/kinds";
import { useRights } from "../api/rights";
import { useObject } from "../api/watch";
import { useHold } from "../frame/place";
import { Button } from "../ui/button";
import { download } from "../ui/download";
import { CopyButton } from "../ui/marks";
import { Await, Empty, Note } from "../ui/notes";
import { Card } from "../ui/page";
import { reviewChange } from "./change";
import { Editor } from "./editor";
import { at, same, type Fields } from "./json";
import { ManagedNote } from "./managed";
import { describe, readManifest } from "./manifest";
import { current } from "./requests";
import { comparable, essence, isSecret, without } from "./shown";
import { toYaml } from "./yaml";

interface Props {
  kind: Kind;
  /** Empty for a kind that has none. */
  namespace: string;
  name: string;
}

/** A card that shows an object as it changes, and lets those who may edit it. */
export function ObjectYaml({ kind, namespace, name }: Props) {
  const live = useObject(kind, namespace, name), path = pathOf(kind, namespace, name);
  const editable = useRights(namespace).may("update", kind, { name });
  const [base, setBase] = useState<Fields | null>(null);
  if (base) return <Editing kind={kind} base={base} now={live.value} close={() => { setBase(null); }} />;
  const edit = async () => { setBase(await current(path)); };
  return (
    <Await live={live}>
      {(object) => (object
        ? <YamlCard object={object} path={path} edit={editable ? edit : undefined} />
        : <Empty title={`There is no ${kind.kind} ${name}`} />)}
    </Await>
  );
}

/** An object's YAML, read-only. A Secret's values are hidden until the user asks for them. */
export function YamlCard({ object, path, edit }: { object: Stored; path: string; edit?: () => Promise<void> }) {
  const [revealed, setRevealed] = useState(false);
  const exact = useExact(object, path), hidden = isSecret(object) && !revealed;
  const text = useMemo(() => {
    if (hidden) return comparable(null, exact).after;
    return toYaml({
      ...exact,
      metadata: {
        ...without(at(exact, "metadata"), "managedFields", "annotations"), ...without(essence(exact).metadata),
      },
    });
  }, [exact, hidden]);
  const actions = (
    <>
      {!hidden && <CopyButton text={text} label="Copy the YAML" />}
      {!hidden && (
        <Button look="quiet" small icon={Download} label="Download the YAML"
          onClick={() => { download(`${object.metadata.name}.yaml`, text); }} />
      )}
      {isSecret(object) && (
        <Button small icon={hidden ? Eye : EyeOff} onClick={() => { setRevealed(hidden); }}>
          {hidden ? "Reveal" : "Hide"}
        </Button>
      )}
      {edit && <Button small icon={Pencil} onClick={edit}>{hidden ? "Reveal and edit" : "Edit"}</Button>}
    </>
  );
  return <Card title="YAML" actions={actions}><Editor label="YAML" value={text} /></Card>;
}

/** A watch rounds integers above 2^53. An object that may have one is read again. */
function useExact(object: Stored, path: string): object {
  const [exact, setExact] = useState<Fields | null>(null);
  useEffect(() => {
    if (/[:,[]-?\d{16}/.test(JSON.stringify(object))) current(path).then(setExact, console.warn);
  }, [object, path]);
  return exact && at(exact, "metadata", "resourceVersion") === object.metadata.resourceVersion ? exact : object;
}

function Editing({ kind, base, now, close }: { kind: Kind; base: Fields; now?: Stored | null; close: () => void }) {
  const first = useMemo(() => toYaml(essence(base)), [base]);
  const [text, setText] = useState(first);
  const [failure, setFailure] = useState("");
  const dirty = text !== first;
  useHold(dirty);
  const review = () => {
    const edited = editedObject(text, base);
    if (typeof edited === "string") setFailure(edited);
    else reviewChange({ kind, base, edited, onSaved: close });
  };
  const actions = (
    <>
      <Button small onClick={close}>{dirty ? "Discard changes" : "Cancel"}</Button>
      <Button small look="primary" disabled={!dirty} onClick={review}>Review changes</Button>
    </>
  );
  return (
    <Card title="YAML" actions={actions}>
      <ManagedNote object={base as unknown as Stored} />
      {now === null && (
        <Note tone="bad" title={`This ${kind.kind} has been deleted`}>Copy your text if you want to keep it.</Note>
      )}
      {failure && <Note tone="bad">{failure}</Note>}
      <Editor label="YAML" language="manifest" value={text} onValue={(value) => { setText(value); setFailure(""); }} />
    </Card>
  );
}

/** The object in a text, or why it cannot take the place of `base`. */
function editedObject(text: string, base: Fields): Fields | string {
  const { objects: [object, ...more], errors } = readManifest(text);
  if (errors.length > 0) return errors.map(describe).join("\n");
  if (!object || more.length > 0) return "The text must have exactly one object. Use Deploy for several.";
  if ("status" in object) return "The status is written by the cluster. Remove it from the text.";
  const moved = ["apiVersion", "kind", "metadata.name", "metadata.namespace"].find((path) =>
    !same(at(object, ...path.split(".")), at(base, ...path.split("."))));
  return moved ? `${moved} cannot be changed. To make another object, paste the text into Deploy.` : object;
}
