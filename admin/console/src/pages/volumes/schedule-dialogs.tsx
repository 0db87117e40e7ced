// Setting up the site's backups, and seeing their passphrase.

import { Download } from "lucide-preact";
import { useState } from "preact/hooks";
import { post, read } from "../../api/client";
import { useStatus } from "../../api/site";
import { Button } from "../../ui/button";
import { openDialog } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { download } from "../../ui/download";
import { CheckField, Segments, SelectField, TextField } from "../../ui/form";
import { Command } from "../../ui/marks";
import { toast } from "../../ui/toast";
import type { Closing } from "./dialogs";
import { addressOf, destinationOf, interval, newPassphrase, scheduleRoute, type Destination } from "./schedule";
import type { Schedule } from "./types";

export function editSchedule(schedule: Schedule) {
  openDialog((close) => <Edit schedule={schedule} close={close} />);
}

const hour = 3600e9;
const kinds = [["disk", "Disk"], ["share", "NAS"], ["bucket", "S3 bucket"]] as const;

/** It lasts as long as the page, so that one that was written down before a failed try stays right. */
const passphrase = newPassphrase();

function Edit({ schedule: was, close }: Closing & { schedule: Schedule }) {
  const peers = useStatus().value?.peers.filter((peer) => !peer.witness).map(({ name }) => name) ?? [];
  const [draft, setDraft] = useState({
    ...destinationOf(was.to), accessKey: "", secretKey: "", restic: was.site ? was.restic ?? "" : "", kept: was.site,
    every: String(was.to ? was.every : 24 * hour), keep: String(was.to ? was.keep : 7), volumes: !was.site || was.volumes,
  });
  const field = <K extends keyof typeof draft>(key: K) => ({
    value: draft[key], onValue: (value: (typeof draft)[K]) => { setDraft((old) => ({ ...old, [key]: value })); },
  });
  const place: Destination = { ...draft, peer: draft.peer || (peers[0] ?? "") }, restic = draft.volumes ? draft.restic.trim() : "";
  const run = async () => {
    const moved = !was.site || addressOf(place) !== addressOf(destinationOf(was.to));
    const { warnings } = await post<Schedule>(scheduleRoute, {
      to: moved ? addressOf(place) : undefined, restic: restic === (was.restic ?? "") && was.site ? undefined : restic,
      every: Number(draft.every), keep: Number(draft.keep), volumes: draft.volumes,
      accessKey: draft.accessKey.trim(), secretKey: draft.secretKey.trim(), key: was.site ? undefined : btoa(`${passphrase}\n`),
    });
    toast(["The schedule is saved.", ...warnings ?? []].join(" "), warnings ? "warn" : "good");
  };
  const intervals = new Set([hour, 6 * hour, 12 * hour, 24 * hour, 168 * hour, Number(draft.every)]);
  return (
    <Dialog title={was.site ? "Change the schedule" : "Set up backups"} onClose={close}
      action={{ label: "Test and save", run, disabled: !draft.kept }}>
      <Segments label="Destination" options={kinds} {...field("kind")} />
      {draft.kind === "disk" &&
        <SelectField label="Machine" options={[...new Set([...peers, place.peer])]} {...field("peer")} value={place.peer} />}
      {draft.kind === "bucket" ? (
        <>
          <TextField label="Endpoint" required={!was.to} placeholder="https://s3.example.com" {...field("endpoint")} />
          <TextField label="Bucket" required hint="It has to exist. A folder may follow: backups/home" {...field("bucket")} />
          <TextField label="Region (optional)" {...field("region")} />
        </>
      ) : (
        <TextField label="Folder" required mono {...field("folder")}
          error={/^\s*[^\s/]/.test(draft.folder) && "Begin it with a slash."} {...(draft.kind === "disk"
          ? { placeholder: "/mnt/usb/rookery", hint: "An absolute path, on a disk that is mounted on that machine." }
          : { placeholder: "/mnt/nas/rookery", hint: "An absolute path, at which every machine has mounted the share." })} />
      )}
      <SelectField label="Every" options={[...intervals].map((n) => [String(n), interval(n)] as const)} {...field("every")} />
      <TextField label="Backups to keep" type="number" inputMode="numeric" min={1} required {...field("keep")} />
      <CheckField label="With the files of all volumes" {...field("volumes")} />
      {draft.volumes && (
        <TextField label="restic repository (optional)" mono placeholder="/mnt/nas/restic" {...field("restic")}
          hint="For large volumes: only changes are sent. Every machine needs restic." />
      )}
      {(draft.kind === "bucket" || restic.startsWith("s3:")) && (
        <>
          <TextField label="Access key" hint={was.site && "Leave both empty to keep the stored ones."} {...field("accessKey")} />
          <TextField label="Secret key" type="password" {...field("secretKey")} />
        </>
      )}
      {!was.site && <Passphrase file={new TextEncoder().encode(`${passphrase}\n`)} />}
      {!was.site && (
        <CheckField label="I have stored the passphrase outside the cluster" {...field("kept")}
          hint={`The one that begins with ${passphrase.slice(0, 4)}. Any other, from an earlier try, is not valid.`} />
      )}
    </Dialog>
  );
}

export async function showPassphrase() {
  const { key } = await read<{ key: string }>(`${scheduleRoute}/key`);
  const file = Uint8Array.from(atob(key), (byte) => byte.charCodeAt(0));
  openDialog((close) => <Dialog title="Passphrase" onClose={close}><Passphrase file={file} /></Dialog>);
}

function Passphrase({ file }: { file: Uint8Array<ArrayBuffer> }) {
  const encoding = file[0] === 0xff ? "utf-16le" : file[0] === 0xfe ? "utf-16be" : "utf-8";
  return (
    <div class="stack tight">
      <p>Backups are encrypted with this. If all machines are lost, no backup opens without it.</p>
      <Command text={new TextDecoder(encoding).decode(file).trim()} />
      <Button icon={Download} onClick={() => { download("backup.key", new Blob([file])); }}>Download as a key file</Button>
    </div>
  );
}
