// The site's backups, and their schedule.

import { Archive, Download, Lock, RotateCcw } from "lucide-preact";
import { post, read } from "../../api/client";
import { usePoll, useRepeated } from "../../api/poll";
import { user } from "../../api/session";
import { useStatus, type Problem } from "../../api/site";
import { bytes, moment } from "../../model/format";
import { Button } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Ago, Badge } from "../../ui/marks";
import { Await, Empty, Note, Prose } from "../../ui/notes";
import { Card, Facts } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { backUpNow, downloadBackup } from "./backup-dialogs";
import { restoreBackup } from "./backup-restore";
import { interval, scheduleRoute } from "./schedule";
import { editSchedule, showPassphrase } from "./schedule-dialogs";
import type { Backup, Backups, Schedule } from "./types";

export function BackupList() {
  const admin = user.value?.admin ?? false, live = usePoll<Schedule>(admin ? scheduleRoute : null, 3);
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
      {(schedule) => (!schedule.to ? <Unset schedule={schedule} /> : (
        <>
          <Troubles schedule={schedule} />
          <div class="split"><Stored schedule={schedule} /><Settings schedule={schedule} /></div>
        </>
      ))}
    </Await>
  );
}

function Unset({ schedule }: { schedule: Schedule }) {
  return (
    <Card title="No backups are made">
      <p>Copies protect against the loss of one machine. A backup is for the loss of all of them, and for mistakes.</p>
      <div class="row">
        <Button look="primary" icon={Archive} onClick={() => { editSchedule(schedule); }}>Set up backups</Button>
        {!schedule.off && <Button onClick={turnOff}>I back up in another way</Button>}
      </div>
    </Card>
  );
}

function turnOff() {
  confirmThen({
    title: "Turn scheduled backups off?", action: "Turn off", danger: true, run: () => post(scheduleRoute, { off: true }),
    body: "None is made, and you are not warned of that. Existing backups stay.",
  });
}

const sentence = (text: string) => text.replace(/^./, (first) => first.toUpperCase());

/** What `rookery status` says of backups. The schedule knows of a failure sooner. */
function Troubles({ schedule: { flaw, pending } }: { schedule: Schedule }) {
  const shown = ({ id = "", what }: Problem) => id.startsWith("backup/") && what !== flaw &&
    !(id === "backup/schedule" && (flaw ?? pending));
  const problems = useStatus().value?.problems?.filter(shown) ?? [];
  const retry = <Button onClick={() => post(scheduleRoute, { now: true })}>Try again</Button>;
  return (
    <>
      {pending && <Note tone="idle" title="A backup is being made" />}
      {flaw && <Note tone="warn" title="Backups need attention" action={retry}><Prose text={sentence(flaw)} /></Note>}
      {problems.map((p) => (
        <Note key={p.id} tone="warn" title={<Prose text={sentence(p.what)} />}><Prose text={sentence(p.do)} /></Note>
      ))}
    </>
  );
}

/** It is asked for apart from the schedule, which can then be changed while its destination hangs. */
function Stored({ schedule: { to, last } }: { schedule: Schedule }) {
  const live = useRepeated(`backups ${to ?? ""} ${last ?? ""}`, 15, (signal) => read<Backups>("/rookery/v1/backups", { signal }));
  return <div><Await live={live}>{(backups) => <Files backups={backups} />}</Await></div>;
}

function Files({ backups }: { backups: Backups }) {
  const { items, error, peer } = backups;
  const now = <Button small look="primary" icon={Archive} onClick={() => { backUpNow(backups); }}>Back up now</Button>;
  const kind = (b: Backup) => b.damaged ? <Badge tone="bad">Damaged</Badge> : <Badge tone={b.foreign || b.incomplete ? "warn" : b.scheduled ? "idle" : "accent"}>
    {b.foreign ? "Another cluster" : b.incomplete ? "Incomplete" : b.scheduled ? "Scheduled" : "Manual"}</Badge>;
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
              {!b.damaged && (
                <Button small icon={RotateCcw} label={`Restore from ${b.name}`}
                  onClick={() => { restoreBackup(b, backups); }}>Restore</Button>
              )}
              <Button small look="quiet" icon={Download} label={`Download ${b.name}`}
                onClick={() => { downloadBackup(b, backups); }} />
            </>
          ),
        },
      ]} />
    </Card>
  );
}

function Settings({ schedule }: { schedule: Schedule }) {
  const { to, site, off, every, keep, volumes, restic, key } = schedule;
  const lacking = (text: string) => <span class="warn toned">{text}</span>;
  return (
    <Card title="Schedule">
      <Facts facts={[
        ["To", <code>{to}</code>],
        ["Every", off ? lacking("turned off") : interval(every)],
        ["Keeps", `the newest ${keep}, and all manual ones`],
        ["Volumes", restic ? <code>{restic}</code> : volumes ? "their files are saved" : lacking("their files are not saved")],
        ["Encrypted", key ? `with ${key}` : lacking("no key yet")],
      ]} />
      {!site && <p class="soft small">These are the settings <code>backup-…</code> in the configuration of this machine.</p>}
      <div class="row">
        <Button small onClick={() => { editSchedule(schedule); }}>{site ? "Change" : "Set up backups"}</Button>
        {site && <Button small onClick={showPassphrase}>Show the passphrase</Button>}
        <Button small onClick={off ? () => post(scheduleRoute, { off: false }) : turnOff}>{off ? "Turn on" : "Turn off"}</Button>
      </div>
    </Card>
  );
}
