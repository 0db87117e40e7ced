// `rookery settings`.

import { Pencil, Undo2 } from "lucide-preact";
import { useState } from "preact/hooks";
import { post } from "../../api/client";
import { usePoll } from "../../api/poll";
import { textOf } from "../../editor/file";
import { Button } from "../../ui/button";
import { confirmThen, openDialog } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { Field, SelectField, TextField } from "../../ui/form";
import { Await, Note, Prose } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { toast } from "../../ui/toast";
import { groupsOf, notesOf, ownLines, route, type Setting, type SiteSettings } from "./model";

const restarts = "Each machine's daemon restarts in its turn, and applications keep running.";

export function Settings() {
  return (
    <>
      <PageHeader title="Site settings">
        <p>They apply to every machine. <a href="#/volumes/backups">Backups</a> and <a href="#/alerts">alerts</a> have their own pages.</p>
      </PageHeader>
      <Await live={usePoll<SiteSettings>(route, 3)}>
        {({ settings, peers }) => (
          <>
            {peers.flatMap((peer) => notesOf(peer).map((text) => (
              <Note key={text} tone={peer.state === "pending" ? "busy" : "warn"}><Prose text={text} /></Note>
            )))}
            <Group title="The site's address" settings={settings.filter(({ key }) => key === "site-address")} />
            {groupsOf(settings.filter(({ key }) => key !== "site-address")).map(([title, some]) =>
              <Group key={title} title={title} settings={some} />)}
          </>
        )}
      </Await>
    </>
  );
}

function Group({ title, settings }: { title: string; settings: Setting[] }) {
  const editable = settings.filter(({ setBy }) => !setBy), stored = settings.filter((s) => s.stored).map(({ key }) => key);
  const edit = () => { openDialog((close) => <Change title={title} settings={editable} onClose={close} />); };
  const reset = () => {
    confirmThen({
      title: `Reset ${title}?`, body: `This removes ${stored.join(", ")}. ${restarts}`, action: "Reset", danger: true,
      run: () => send({ unset: stored }),
    });
  };
  const actions = (
    <>
      {stored.length > 0 && <Button small icon={Undo2} onClick={reset}>Reset</Button>}
      {editable.length > 0 && <Button small icon={Pencil} onClick={edit}>Change</Button>}
    </>
  );
  return (
    <Card flush title={title} actions={actions}>
      <Table label={title} rows={settings} rowKey={(s) => s.key} empty={null} columns={[
        { title: "Setting", cell: (s) => <Name sub={s.usage}>{s.key}</Name> },
        { title: "Value", cell: (s) => <Value {...s} /> },
      ]} />
    </Card>
  );
}

function Value({ stored, value, own }: Setting) {
  return (
    <>
      {stored ? <div class="mono">{value}</div> : <div class="soft">{value ? `${value} (default)` : "not set"}</div>}
      {ownLines({ own }).map((line) => <div key={line} class="small">{line}</div>)}
    </>
  );
}

async function send(change: { set?: Record<string, string>; unset?: string[] }) {
  const { warnings = [] } = await post<SiteSettings>(route, change);
  toast(["The settings are stored.", ...warnings].join("\n"), warnings.length > 0 ? "warn" : "good");
}

/** A whole group is one change, since its settings need each other. An empty value unsets one. */
function Change({ title, settings, onClose }: { title: string; settings: Setting[]; onClose: () => void }) {
  const [edits, setEdits] = useState<Record<string, string | File>>({});
  const changes = settings.flatMap((s) => {
    const edit = edits[s.key];
    return edit === undefined || edit === (s.stored ? s.value : "") ? [] : [{ key: s.key, edit }];
  });
  const run = async () => {
    const set: Record<string, string> = {}, unset: string[] = [];
    for (const { key, edit } of changes) {
      if (typeof edit !== "string") set[key] = await textOf(edit);
      else if (edit.trim()) set[key] = edit;
      else unset.push(key);
    }
    await send({ set, unset });
  };
  return (
    <Dialog title={title} onClose={onClose} action={{ label: "Save", disabled: changes.length === 0, run }}>
      {settings.map((s) =>
        <Input key={s.key} setting={s} edit={edits[s.key]} onEdit={(edit) => { setEdits({ ...edits, [s.key]: edit }); }} />)}
      <p class="soft small">{restarts}</p>
    </Dialog>
  );
}

function Input({ setting, edit, onEdit }: { setting: Setting; edit?: string | File; onEdit: (edit: string | File) => void }) {
  const was = setting.stored ? setting.value : "";
  const field = { label: setting.key, hint: setting.usage, value: typeof edit === "string" ? edit : was, onValue: onEdit };
  if (setting.type === "boolean") {
    return <SelectField<string> {...field} options={[["", `default (${setting.default})`], "true", "false"]} />;
  }
  if (setting.type !== "file") return <TextField {...field} mono placeholder={setting.default} />;
  return (
    <Field label={field.label} hint={field.hint}>
      {(control) => (
        <>
          <input {...control} type="file" onChange={(event) => { onEdit(event.currentTarget.files?.[0] ?? was); }} />
          {setting.stored && (edit === ""
            ? <p class="small">The stored file will be removed.</p>
            : <Button small onClick={() => { onEdit(""); }}>Remove the stored file</Button>)}
        </>
      )}
    </Field>
  );
}
