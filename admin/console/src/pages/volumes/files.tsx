// The files of a volume: #/volume/NAMESPACE/NAME/files?folder=PATH or ?file=PATH, with &snapshot=NAME for a snapshot's.

import { ChevronRight, Download, Plus, RefreshCw, Trash2, Upload } from "lucide-preact";
import { Fragment } from "preact";
import { useRef, useState } from "preact/hooks";
import { ask, failureOf, post } from "../../api/client";
import type { Claim } from "../../api/kinds";
import { refresh, useFresh } from "../../api/poll";
import { hold, place } from "../../frame/place";
import { bytes, byText, count, printable } from "../../model/format";
import { aliasOf, folderOf, singleFileOf } from "../../model/volumes";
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
import {
  below, claimedFile, downloadFile, keptPrefix, list, nameOf, pageOf, put, routeOf, type Entry, type FilePath,
} from "./files-api";
import { VersionsButton } from "./versions";

export function Files({ namespace, claim, object }: { namespace: string; claim: string; object?: Claim }) {
  const { query } = place.value, file = query.get("file"), snapshot = query.get("snapshot") ?? "";
  const folder = object && folderOf(object);
  const at = {
    namespace, claim, snapshot, path: file ?? query.get("folder") ?? "",
    readOnly: !!snapshot || folder?.released, single: object && singleFileOf(object),
  };
  const names = at.path.split("/").filter(Boolean), View = file ? OneFile : Folder;
  return (
    <>
      {at.snapshot && (
        <Note tone="idle"
          title={`These are the files of ${snapshot.startsWith(keptPrefix) ? "" : "the snapshot "}${snapshot}, which are read-only`}
          action={<ButtonLink href={pageOf({ ...at, snapshot: "", path: "" })}>Current files</ButtonLink>} />
      )}
      {!snapshot && folder?.released && (
        <Note tone="warn" title={`This is a read-only copy: ${folder.where} has the current data`}>
          Make changes there, or bring the project up first.
        </Note>
      )}
      {names.length > 0 && (
        <nav class="crumbs volume-path" aria-label="Path">
          {[object ? aliasOf(object) : claim, ...names.slice(0, -1)].map((name, i) => (
            <Fragment key={i}>
              <a href={pageOf({ ...at, path: names.slice(0, i).join("/") })}>{printable(name)}</a>
              <ChevronRight size={13} aria-hidden />
            </Fragment>
          ))}
          <strong>{nameOf(at)}</strong>
        </nav>
      )}
      <View key={routeOf(at)} at={at} />
    </>
  );
}

function Folder({ at }: { at: FilePath }) {
  const [filter, setFilter] = useState(""), [enough, setEnough] = useState(50_000);
  // Not polled: each request is in the audit log.
  const live = useFresh(`files ${enough} ${routeOf(at)}`, (signal) => list(at, enough, signal));
  return (
    <Await live={live}>
      {({ items, truncated, next }) => (
        <>
          <div class="row">
            <Filter label="Filter files" value={filter} onValue={setFilter} />
            {!at.readOnly && <Add at={at} items={items} />}
            {!at.single && <VersionsButton at={at} />}
            <Button icon={RefreshCw} label="Refresh" onClick={refresh} />
          </div>
          {next && (
            <Note tone="warn" title={`The first ${count(items.length, "file")} by name are listed`}
              action={<Button onClick={() => { setEnough(4 * enough); }}>List more</Button>} />
          )}
          {truncated && !next && (
            <Note tone="warn" title={`Only ${count(items.length, "file")} of this folder are listed`}>
              <Prose text="`rookery volumes mount` shows all." />
            </Note>
          )}
          <Card flush>
            <Entries at={at} rows={items.filter((e) => matches(filter, nameOf(below(at, e.name))))}
              none={items.length > 0 ? "No file matches" : "This folder is empty"} />
          </Card>
        </>
      )}
    </Await>
  );
}

function Entries({ at, rows, none }: { at: FilePath; rows: Entry[]; none: string }) {
  const isFolder = (e: Entry) => e.kind === "directory";
  const garbled = (e: Entry) => e.name.includes("\ufffd"); // JSON has lost its bytes, so no request can name it
  const shown = (e: Entry) => nameOf(below(at, e.name));
  const name = (e: Entry) => {
    const path = below(at, e.name);
    if (garbled(e)) return <Name sub="its name is not UTF-8: mount the volume to reach it">{shown(e)}</Name>;
    if (isFolder(e)) return <Name href={pageOf(path)}>{shown(e)}/</Name>;
    if (e.kind === "file") return <Name href={pageOf(path, "file")} sub={e.torn && "partly written"}>{shown(e)}</Name>;
    return <Name sub={e.kind === "symlink" ? "symlink" : "special file"}>{shown(e)}</Name>;
  };
  const actions = (e: Entry) => !garbled(e) && (
    <>
      {e.kind === "file" && (
        <Button small look="quiet" icon={Download} label={`Download ${shown(e)}`}
          onClick={() => downloadFile(below(at, e.name))} />
      )}
      <VersionsButton small at={below(at, e.name)} />
      <Menu small label={`Actions for ${shown(e)}`}
        items={[!at.readOnly && { label: "Delete", icon: Trash2, danger: true, run: () => { deleteEntry(at, e); } }]} />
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
    title: `Delete ${nameOf(below(at, name))}?`, action: "Delete", danger: true,
    body: kind === "directory" ? "A folder is deleted only if it is empty." : "Only a restore point can bring it back.",
    run: () => ask(routeOf(below(at, name)), { method: "DELETE", headers: { "If-Match": etag } }),
  });
}

function upload(at: FilePath, items: Entry[], files: File[]) {
  const target = (file: File) => (at.single ? claimedFile : file.name);
  const old = (file: File) => items.find((e) => e.name === target(file));
  const names = (some: File[]) => some.map((file) => printable(at.single ?? file.name)).join(", ");
  const blocked = files.filter((file) => (old(file)?.kind ?? "file") !== "file"), replaced = files.filter(old);
  if (blocked.length > 0) {
    openDialog((close) => (
      <Dialog title="Nothing was uploaded" onClose={close}>
        <p>An upload cannot replace a folder, a symlink or a special file. Delete or leave out {names(blocked)}.</p>
      </Dialog>
    ));
    return;
  }
  let sent = 0; // a second try goes on from here
  const send = async () => {
    for (const file of files.slice(sent)) {
      await put(below(at, target(file)), file, old(file)?.etag).catch((thrown: unknown) => {
        if (sent === 0) throw thrown;
        const done = names(files.slice(0, sent)), left = names(files.slice(sent));
        throw new Error(`Uploaded: ${done}. Not uploaded: ${left}. ${failureOf(thrown).message}`);
      });
      sent++;
    }
  };
  confirmThen({
    title: `Upload ${count(files.length, "file")} (${bytes(files.reduce((sum, f) => sum + f.size, 0))})?`,
    body: `This replaces ${names(replaced) || "no file"}.`, action: "Upload", danger: replaced.length > 0,
    run: () => send().finally(hold()),
  });
}

function Add({ at, items }: { at: FilePath; items: Entry[] }) {
  const input = useRef<HTMLInputElement>(null);
  const create = () => { openDialog((close) => <Create at={at} items={items} close={close} />); };
  return (
    <>
      <Button icon={Upload} onClick={() => input.current?.click()}>Upload</Button>
      <input ref={input} type="file" multiple={!at.single} hidden onChange={({ currentTarget }) => {
        if (currentTarget.files?.length) upload(at, items, [...currentTarget.files]);
        currentTarget.value = ""; // so that the same file can be chosen again
      }} />
      {!at.single && <Button icon={Plus} onClick={create}>New</Button>}
    </>
  );
}

function Create({ at, items, close }: { at: FilePath; items: Entry[]; close: () => void }) {
  const [name, setName] = useState(""), [kind, setKind] = useState("file");
  const fault = items.some((e) => e.name === name) ? `${name} exists already.` : undefined;
  const run = () => (kind === "file" ? put(below(at, name), "") : post(routeOf(below(at, name))));
  return (
    <Dialog title={`New ${kind}`} onClose={close} action={{ label: "Create", run, disabled: !name || !!fault }}>
      <TextField label="Name" value={name} onValue={setName} error={fault} mono />
      <Segments label="Kind" value={kind} onValue={setKind} options={[["file", "File"], ["folder", "Folder"]]} />
    </Dialog>
  );
}
