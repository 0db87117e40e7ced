// The backups in this peer's backup-to.

import { Archive, Download, Lock, RotateCcw } from "lucide-preact";
import { usePoll } from "../../api/poll";
import { user } from "../../api/session";
import { useStatus } from "../../api/site";
import { bytes, count, moment } from "../../model/format";
import { Button } from "../../ui/button";
import { Ago, Badge, Command } from "../../ui/marks";
import { Await, Empty, Note, Prose } from "../../ui/notes";
import { Card, Facts } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { backUpNow, downloadBackup } from "./backup-dialogs";
import { restoreBackup } from "./backup-restore";
import type { Backup, Backups } from "./types";

export function BackupList() {
  const admin = user.value?.admin ?? false, live = usePoll<Backups>(admin ? "/rookery/v1/backups" : null, 15);
  if (!admin) {
    return (
      <Card flush>
        <Empty icon={Lock} title="Backups are for administrators">
          A backup has the objects and Secrets of all namespaces.
        </Empty>
      </Card>
    );
  }
  return (
    <Await live={live}>
      {(backups) => (!backups.to ? <Unset peer={backups.peer} /> : (
        <>
          <Troubles />
          <div class="split"><Files backups={backups} /><Schedule backups={backups} /></div>
        </>
      ))}
    </Await>
  );
}

function Unset({ peer }: { peer: string }) {
  return (
    <Card title="No backups are made">
      <p>Copies protect against the loss of one machine. A backup is for the loss of all of them, and for mistakes.
        {" "}{peer} has no place for backups: add this to the configuration of every peer, and restart them.</p>
      <Command text={"backup-to: /mnt/nas/rookery\nbackup-key-file: /etc/rookery/backup.key\nbackup-volumes: true"} />
      <p class="soft">The key file has a passphrase. Keep a copy of it outside the cluster.</p>
    </Card>
  );
}

const sentence = (text: string) => text.replace(/^./, (first) => first.toUpperCase());

/** What `rookery status` says of backups. */
function Troubles() {
  const problems = useStatus().value?.problems?.filter((p) => p.id?.startsWith("backup/")) ?? [];
  return (
    <>
      {problems.map((p) => (
        <Note key={p.id} tone="warn" title={<Prose text={sentence(p.what)} />}><Prose text={sentence(p.do)} /></Note>
      ))}
    </>
  );
}

function Files({ backups }: { backups: Backups }) {
  const { items, error, peer } = backups;
  const now = <Button small look="primary" icon={Archive} onClick={() => { backUpNow(backups); }}>Back up now</Button>;
  const kind = (b: Backup) => <Badge tone={b.foreign ? "warn" : b.scheduled ? "idle" : "accent"}>
    {b.foreign ? "Another cluster" : b.scheduled ? "Scheduled" : "Manual"}</Badge>;
  const empty = error
    ? <Note tone="bad" title={`${peer} cannot list the backups`}>{error}</Note>
    : <Empty icon={Archive} title="No backups yet">{peer} finds none in {backups.to}.</Empty>;
  return (
    <Card flush title="Backups" actions={now}>
      <Table label="Backups" rows={items} rowKey={(b) => b.name} empty={empty} columns={[
        { title: "Made", sort: (b) => b.made, cell: (b) => <Name sub={<Ago time={b.made} />}>{moment(b.made)}</Name> },
        { title: "Kind", cell: kind },
        { title: "Size", numeric: true, sort: (b) => b.bytes, cell: (b) => bytes(b.bytes) },
        {
          title: "",
          cell: (b) => (
            <>
              <Button small icon={RotateCcw} label={`Restore from ${b.name}`}
                onClick={() => { restoreBackup(b, backups); }}>Restore</Button>
              <Button small look="quiet" icon={Download} label={`Download ${b.name}`}
                onClick={() => { downloadBackup(b, backups); }} />
            </>
          ),
        },
      ]} />
    </Card>
  );
}

function Schedule({ backups: { to, every, keep, volumes, restic, encrypted, writeOnly } }: { backups: Backups }) {
  const minutes = Math.round(every / 60e9);
  const [n, unit] = minutes % 1440 === 0 ? [minutes / 1440, "day"]
    : minutes % 60 === 0 ? [minutes / 60, "hour"] : [minutes, "minute"];
  const lacking = (text: string) => <span class="warn toned">{text}</span>;
  return (
    <Card title="Schedule">
      <Facts facts={[
        ["To", <code>{to}</code>],
        ["Every", n === 1 ? unit : count(n, unit)],
        ["Keeps", `the newest ${keep}, and all manual ones`],
        ["Volumes", restic ? "in a restic repository"
          : volumes ? "their files are saved" : lacking("their files are not saved")],
        ["Encrypted", writeOnly ? "to a public key" : encrypted ? "yes" : lacking("no")],
      ]} />
      <p class="soft small">These are the settings <code>backup-…</code> in the configuration of each peer.</p>
    </Card>
  );
}
