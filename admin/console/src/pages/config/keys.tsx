// The keys of a ConfigMap or Secret, to look at and to edit.

import { Download, Eye, EyeOff, Plus, Trash2, Upload } from "lucide-preact";
import { useRef, useState } from "preact/hooks";
import { Editor } from "../../editor/editor";
import { bytes } from "../../model/format";
import { useAction } from "../../ui/action";
import { Button } from "../../ui/button";
import { download } from "../../ui/download";
import { TextField } from "../../ui/form";
import { CopyButton } from "../../ui/marks";
import { toast } from "../../ui/toast";
import { bytesOf, keyError, largest, valueOf, type Entry } from "./entries";

const languageOf = (key: string) => (/\.(ya?ml|json)$/.test(key) ? "yaml" : "text");

const sizeOf = ({ value }: Entry) => `${typeof value === "string" ? "" : "binary, "}${bytes(bytesOf(value).length)}`;

export function Key({ entry, revealed, reveal }: { entry: Entry; revealed: boolean; reveal: (on: boolean) => void }) {
  const { key, value } = entry, text = typeof value === "string" ? value : undefined;
  return (
    <li class="config-key stack tight" aria-label={key}>
      <div class="row">
        <span class="config-title">
          <strong class="mono">{key}</strong> <span class="soft small number">{sizeOf(entry)}</span>
        </span>
        {text !== undefined && (
          <>
            <Button look="quiet" small icon={revealed ? EyeOff : Eye} label={`${revealed ? "Hide" : "Reveal"} ${key}`}
              onClick={() => { reveal(!revealed); }} />
            <CopyButton text={text} label={`Copy ${key}`} />
          </>
        )}
        <Button look="quiet" small icon={Download} label={`Download ${key}`}
          onClick={() => { download(key, new Blob([bytesOf(value)])); }} />
      </div>
      {revealed && text !== undefined && (
        text.includes("\n")
          ? <Editor label={`Value of ${key}`} language={languageOf(key)} value={text} />
          : <pre>{text || <i class="soft">empty</i>}</pre>
      )}
    </li>
  );
}

/** An entry in a form. `id` stays when its key is renamed. */
export interface Field extends Entry {
  id: number;
  revealed: boolean;
}

export const fieldsOf = (entries: Entry[], revealed: (key: string) => boolean): Field[] =>
  entries.map((entry, id) => ({ ...entry, id, revealed: revealed(entry.key) }));

/** The entries of a form, without rows that were left empty. It throws if a key is wrong. */
export function checked(fields: Field[]): Entry[] {
  const entries = fields.filter(({ key, value }) => key !== "" || value !== "");
  for (const { key } of entries) {
    const error = keyError(key, entries);
    if (error) throw new Error(key ? `${key}: ${error}` : "A value has no key. Give it one.");
  }
  return entries;
}

export function KeyFields(
  { fields, onFields }: { fields: Field[]; onFields: (change: (fields: Field[]) => Field[]) => void },
) {
  const [next] = useState(() => ({ id: 1_000_000 }));
  const fresh = (entry: Entry, revealed: boolean): Field => ({ ...entry, id: next.id++, revealed });
  const set = (id: number, change: Partial<Field>) => {
    onFields((all) => all.map((f) => (f.id === id ? { ...f, ...change } : f)));
  };
  const addFiles = (files: Entry[]) => {
    const added = files.map((file) => fresh({ ...file, key: file.key.replace(/[^\w.-]/g, "_") }, false));
    onFields((all) =>
      [...all.filter((f) => (f.key !== "" || f.value !== "") && !added.some((file) => file.key === f.key)), ...added]);
  };
  return (
    <ul class="plain" aria-label="Keys">
      {fields.map((field, i) => {
        const { id, key, value, revealed } = field, name = key || `key ${i + 1}`;
        return (
          <li key={id} class="config-key stack tight" aria-label={name}>
            <div class="config-line">
              <TextField label="Key" bare mono placeholder="Key" value={key}
                onValue={(typed) => { set(id, { key: typed }); }} error={key !== "" && keyError(key, fields)} />
              <FileButton label={`Read ${name} from a file`}
                onFiles={([file]) => { if (file) set(id, { value: file.value, key: key || file.key }); }} />
              <Button look="quiet" icon={Trash2} label={`Remove ${name}`}
                onClick={() => { onFields((all) => all.filter((f) => f.id !== id)); }} />
            </div>
            {typeof value === "string" && revealed
              ? <Editor label="Value" placeholder="Value" language={languageOf(key)} value={value}
                onValue={(typed) => { set(id, { value: typed }); }} />
              : (
                <div class="row soft">
                  {typeof value === "string" && (
                    <Button small icon={Eye} label={`Reveal and edit ${name}`}
                      onClick={() => { set(id, { revealed: true }); }}>Reveal and edit</Button>
                  )}
                  <span class="small">{sizeOf(field)}</span>
                </div>
              )}
          </li>
        );
      })}
      <li class="config-key row">
        <Button small icon={Plus} onClick={() => {
          const added = fresh({ key: "", value: "" }, true);
          onFields((all) => [...all, added]);
        }}>Add a key</Button>
        <FileButton text="Add files" onFiles={addFiles} />
      </li>
    </ul>
  );
}

/** With a `text` it takes several files. */
function FileButton({ label, text, onFiles }: { label?: string; text?: string; onFiles: (files: Entry[]) => void }) {
  const input = useRef<HTMLInputElement>(null);
  const [, run] = useAction((message) => { toast(message, "bad"); });
  const read = async (element: HTMLInputElement) => {
    const files = Array.from(element.files ?? []), large = files.find((file) => file.size > largest);
    element.value = ""; // so that the same file can be chosen again
    if (large) {
      throw new Error(`${large.name} has ${bytes(large.size)}, and the limit is ${bytes(largest)}. Put it on a volume.`);
    }
    onFiles(await Promise.all(files.map(async (file) =>
      ({ key: file.name, value: valueOf(new Uint8Array(await file.arrayBuffer())) }))));
  };
  return (
    <>
      <Button look={text ? undefined : "quiet"} small={!!text} icon={Upload} label={label}
        onClick={() => input.current?.click()}>{text}</Button>
      <input ref={input} type="file" hidden multiple={!!text}
        onChange={({ currentTarget }) => { run(() => read(currentTarget)); }} />
    </>
  );
}
