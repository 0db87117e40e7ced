// The site's operations and this peer's backups that are running, or have lately ended.

import { X } from "lucide-preact";
import { useEffect, useRef } from "preact/hooks";
import { remove, url } from "../../api/client";
import { peerTime } from "../../api/clock";
import { refresh, usePoll } from "../../api/poll";
import { bytes } from "../../model/format";
import { Button } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Ago, Meter } from "../../ui/marks";
import { Note, Prose } from "../../ui/notes";
import { toast } from "../../ui/toast";
import type { Task } from "./types";
import "./volumes.css";

/** For so many milliseconds a success is shown. A failure, or one with notes, stays until it is dismissed. */
const news = 10 * 60_000;

/** The kinds whose result is told by their command, their folder or their pool. They are shown only while they run. */
const inline = ["import", "folder", "pool-move"];

const isNews = ({ kind, ended, error, notes }: Task) =>
  !ended || !inline.includes(kind) && (!!error || !!notes || peerTime() - Date.parse(ended) < news);

/** `about` picks those that belong on a page. */
export function Tasks({ about }: { about: (task: Task) => boolean }) {
  const all = usePoll<Task[]>("/rookery/v1/storage/tasks", 1.5).value;
  useEndings(all);
  const shown = all?.filter(about).filter(isNews) ?? [];
  return (
    <div class="stack tight" role="log" aria-label="Tasks" style={shown.length ? undefined : { display: "none" }}>
      {shown.map((task) => <Progress key={task.id} task={task} />)}
    </div>
  );
}

/** Has the page read anew when a task ends, and tells of a backup that went with its daemon. */
function useEndings(all: Task[] | undefined) {
  const running = useRef<Task[]>([]);
  useEffect(() => {
    if (!all) return;
    for (const { id, kind, title } of running.current) {
      const now = all.find((task) => task.id === id);
      if (!now && kind === "backup") toast(`${title}: the peer has restarted meanwhile. Back up again.`, "warn");
      if (!now || now.ended) refresh();
    }
    running.current = all.filter((task) => !task.ended);
  }, [all]);
}

function Progress({ task }: { task: Task }) {
  const { id, title, user, started, ended, error, cancelled, irrevocable, waiting, notes, reading } = task;
  const end = () => remove(url`/rookery/v1/storage/tasks/${id}`);
  const stop = () => {
    confirmThen({ title: `Stop: ${title}?`, action: "Stop", run: end,
      body: "What is done already stays. It will say how far it got." });
  };
  const action = ended
    ? <Button look="quiet" small icon={X} label={`Dismiss: ${title}`} onClick={end} />
    : !irrevocable && !cancelled && <Button small onClick={stop}>Stop</Button>;
  const lines = task.lines ?? [], said = error ?? lines.at(-1);
  const [failed, running] = cancelled ? [": stopped", ": stopping…"] : [": failed", "…"];
  return (
    <Note tone={error ? "bad" : ended ? "good" : "busy"} action={action}
      title={`${title}${error ? failed : ended ? ": done" : running}`}>
      <div class="volume-task">
        {said && <span><Prose text={said} /></span>}
        {!ended && waiting && <span>Waiting: <Prose text={waiting} /></span>}
        {notes?.map((note) => <span key={note}><Prose text={note} /></span>)}
        {reading && <Reading {...reading} />}
        {lines.length > (error ? 0 : 1) && <details><summary>All steps</summary><pre>{lines.join("\n")}</pre></details>}
        <span class="soft small" aria-live="off">
          Started <Ago time={started} />{user && ` by ${user}`}.{!ended && " It goes on if you close this page."}
        </span>
      </div>
    </Note>
  );
}

/** So many bytes of a total, if that is known. */
export function Reading({ label, bytes: done, total }: NonNullable<Task["reading"]>) {
  const text = total ? `${bytes(done)} of ${bytes(total)}` : bytes(done);
  return (
    <div class="volume-use" aria-live="off">
      <span class="small">{label}: {text}</span>
      {!!total && <Meter label={label} value={done} max={total} text={text} tone="accent" />}
    </div>
  );
}
