// The files of a volume: #/volume/NAMESPACE/NAME/files?folder=PATH or ?file=PATH, with &snapshot=NAME for a snapshot's.

import { ChevronRight, Download, Plus, RefreshCw, Trash2, Upload } from "lucide-preact";
import { Fragment } from "preact";
import { useRef, useState } from "preact/hooks";
import { ask, post } from "../../api/client";
import { refresh, usePoll } from "../../api/poll";
import { hold, place } from "../../frame/place";
import { bytes, byText, count } from "../../model/format";
import { Button, ButtonLink } from "../../ui/button";
import { confirmThen, openDialog } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { Segments, TextField } from "../../ui/form";
import { Ago } from "../../ui/marks";
import { Menu } from "../../ui/menu";
import { Await, Empty, Note, Prose } from "../../ui/notes";
import { Card } from "../../ui/page";
import { Filter, matches, Name, Table } from "../../ui/table";
import { OneFile } from "./file";
import { below, downloadFile, pageOf, put, routeOf, type Entry, type FilePath, type Listing } from "./files-api";

export function Files({ namespace, claim }: { namespace: string; claim: string }) {
  const { query } = place.value, file = query.get("file");
  const at = { namespace, claim, snapshot: query.get("snapshot") ?? "", path: file ?? query.get("folder") ?? "" };
  const names = at.path.split("/").filter(Boolean), View = file ? OneFile : Folder;
  return (
    <>
      {at.snapshot && (
        <Note tone="idle" title={`These are the files of the snapshot ${at.snapshot}, which are read-only`}
          action={<ButtonLink href={pageOf({ ...at, snapshot: "", path: "" })}>Current files</ButtonLink>} />
      )}
      {names.length > 0 && (
        <nav class="crumbs volume-path" aria-label="Path">
          {[claim, ...names.slice(0, -1)].map((name, i) => (
            <Fragment key={i}>
              <a href={pageOf({ ...at, path: names.slice(0, i).join("/") })}>{name}</a><ChevronRight size={13} aria-hidden />
            </Fragment>
          ))}
          <strong>{names.at(-1)}</strong>
        </nav>
      )}
      <View key={routeOf(at)} at={at} />
    </>
  );
}

function Folder({ at }: { at: FilePath }) {
  const [filter, setFilter] = useState("");
  const live = usePoll<Listing>(`${routeOf(at)}&op=list`, 3600); // seldom: each request is in the audit log
  return (
    <Await live={live}>
      {({ items, truncated }) => (
        <>
          <div class="row">
            <Filter label="Filter files" value={filter} onValue={setFilter} />
            {!at.snapshot && <Add at={at} items={items} />}
            <Button icon={RefreshCw} label="Refresh" onClick={refresh} />
          </div>
          {truncated && (
            <Note tone="warn" title={`Only ${count(items.length, "file")} of this folder are listed`}>
              <Prose text="`rookery volumes mount` shows all." />
            </Note>
          )}
          <Card flush>
            <Entries at={at} rows={items.filter((e) => matches(filter, e.name))}
              none={items.length > 0 ? "No file matches" : "This folder is empty"} />
          </Card>
        </>
      )}
    </Await>
  );
}

function Entries({ at, rows, none }: { at: FilePath; rows: Entry[]; none: string }) {
  const isFolder = (e: Entry) => e.kind === "directory";
  const name = (e: Entry) => {
    const path = below(at, e.name);
    if (isFolder(e)) return <Name href={pageOf(path)}>{e.name}/</Name>;
    if (e.kind === "file") return <Name href={pageOf(path, "file")} sub={e.torn && "partly written"}>{e.name}</Name>;
    return <Name sub={e.kind === "symlink" ? "symlink" : "special file"}>{e.name}</Name>;
  };
  const actions = (e: Entry) => (
    <>
      {e.kind === "file" && (
        <Button small look="quiet" icon={Download} label={`Download ${e.name}`} onClick={() => downloadFile(below(at, e.name))} />
      )}
      <Menu small label={`Actions for ${e.name}`}
        items={[!at.snapshot && { label: "Delete", icon: Trash2, danger: true, run: () => { deleteEntry(at, e); } }]} />
    </>
  );
  return (
    <Table label="Files" rows={rows.toSorted((a, b) => +isFolder(b) - +isFolder(a) || byText(a.name, b.name))}
      rowKey={(e) => e.name} empty={<Empty title={none} />} columns={[
        { title: "Name", sort: (e) => e.name, cell: name },
        { title: "Size", numeric: true, sort: (e) => e.size, cell: (e) => e.kind === "file" && bytes(e.size) },
        { title: "Modified", sort: (e) => Date.parse(e.modified), cell: (e) => <Ago time={e.modified} /> },
        { title: "Owner", minor: true, cell: (e) => `${e.uid}:${e.gid}` },
        { title: "Mode", minor: true, cell: (e) => e.mode.toString(8).padStart(3, "0") },
        { title: "", cell: actions },
      ]} />
  );
}

function deleteEntry(at: FilePath, { name, kind, etag }: Entry) {
  confirmThen({
    title: `Delete ${name}?`, action: "Delete", danger: true,
    body: kind === "directory" ? "A folder is deleted only if it is empty." : "Only a restore point can bring it back.",
    run: () => ask(routeOf(below(at, name)), { method: "DELETE", headers: { "If-Match": etag } }),
  });
}

function upload(at: FilePath, items: Entry[], files: File[]) {
  const old = (file: File) => items.find((e) => e.name === file.name), replaced = files.filter(old).map((f) => f.name);
  const left = new Set(files); // a second try goes on with these
  const send = async () => {
    for (const file of left) {
      await put(below(at, file.name), file, old(file)?.etag);
      left.delete(file);
    }
  };
  confirmThen({
    title: `Upload ${count(files.length, "file")} (${bytes(files.reduce((sum, f) => sum + f.size, 0))})?`,
    body: `This replaces ${replaced.join(", ") || "no file"}.`, action: "Upload", danger: replaced.length > 0,
    run: () => send().finally(hold()),
  });
}

function Add({ at, items }: { at: FilePath; items: Entry[] }) {
  const input = useRef<HTMLInputElement>(null);
  return (
    <>
      <Button icon={Upload} onClick={() => input.current?.click()}>Upload</Button>
      <input ref={input} type="file" multiple hidden onChange={({ currentTarget }) => {
        if (currentTarget.files?.length) upload(at, items, [...currentTarget.files]);
        currentTarget.value = ""; // so that the same file can be chosen again
      }} />
      <Button icon={Plus} onClick={() => { openDialog((close) => <Create at={at} close={close} />); }}>New</Button>
    </>
  );
}

function Create({ at, close }: { at: FilePath; close: () => void }) {
  const [name, setName] = useState(""), [kind, setKind] = useState("file");
  const run = () => (kind === "file" ? put(below(at, name), "") : post(routeOf(below(at, name))));
  return (
    <Dialog title={`New ${kind}`} onClose={close} action={{ label: "Create", run, disabled: !name }}>
      <TextField label="Name" value={name} onValue={setName} mono />
      <Segments label="Kind" value={kind} onValue={setKind} options={[["file", "File"], ["folder", "Folder"]]} />
    </Dialog>
  );
}
