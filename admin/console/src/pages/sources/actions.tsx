// What can be asked of a Source. The leader does the work, and the Source's status tells of it.

import { CirclePause, CirclePlay, RefreshCw, Trash2, Undo2 } from "lucide-preact";
import { useState } from "preact/hooks";
import { merge, remove, url } from "../../api/client";
import { peerTime } from "../../api/clock";
import { pathOf } from "../../api/kinds";
import { useRights } from "../../api/rights";
import { go } from "../../frame/place";
import { moment } from "../../model/format";
import { Button } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { TextField } from "../../ui/form";
import { Menu } from "../../ui/menu";
import { toast } from "../../ui/toast";
import { sources, type Source } from "./model";
import { ask, type Request } from "./request";
import { UndoDialog } from "./undo";

/** Has the origin asked now. What would apply a revision that is held back asks first. */
export async function syncSource(namespace: string, name: string, request: Request = {}): Promise<void> {
  const run = () => ask(namespace, name, request);
  if (request.retry) {
    const body = "The revision that has failed or was undone is applied once more, unless the origin has a newer one.";
    confirmThen({ title: `Try ${name} again?`, body, action: "Try again", run });
  } else if (request.ignoreWindow) {
    const body = "The newest revision is applied now, outside of the source's window.";
    confirmThen({ title: `Update ${name} now?`, body, action: "Apply now", run });
  } else {
    await run();
  }
}

export function resumeSource(namespace: string, name: string): void {
  confirmThen({
    title: `Resume ${name}?`, action: "Resume", run: () => ask(namespace, name, {}, { hold: null }),
    body: "Updates begin again, and what was changed by hand in the source's objects is overwritten.",
  });
}

function removeSource(namespace: string, name: string) {
  confirmThen({
    title: `Stop following ${name}?`, action: "Remove", typed: name,
    body: "The source is deleted with its stored revisions, and with the login, the secret variables and the account " +
      "that were made for it. What it has applied keeps running.",
    async run() {
      await remove(url`/rookery/v1/namespaces/${namespace}/sources/${name}`);
      toast(`The source ${name} is removed. What it has applied stays.`);
      go("#/sources");
    },
  });
}

export function useMayChange({ metadata: { namespace = "", name } }: Source): boolean {
  return useRights(namespace).may("patch", sources, { name });
}

/** The buttons of a Source's page, or with `inRow` those of its row. */
export function SourceActions({ source, inRow }: { source: Source; inRow?: boolean }) {
  const { metadata: { namespace = "", name }, spec, status } = source;
  const changes = useMayChange(source), deletes = useRights(namespace).may("delete", sources, { name });
  const [dialog, setDialog] = useState<"hold" | "undo">();
  const close = () => { setDialog(undefined); };
  const undoable = !!status?.current && !!(status.previous ?? status.update ?? status.rejected?.checkpoints);
  const usual = [
    changes && (spec.hold
      ? { label: "Resume…", icon: CirclePlay, run: () => { resumeSource(namespace, name); } }
      : { label: "Hold…", icon: CirclePause, run: () => { setDialog("hold"); } }),
    changes && undoable && { label: "Undo…", icon: Undo2, run: () => { setDialog("undo"); } },
  ];
  return (
    <>
      {changes && (
        <Button small={inRow} look={inRow ? undefined : "primary"} icon={RefreshCw}
          onClick={() => syncSource(namespace, name)}>Sync now</Button>
      )}
      {!inRow && usual.map((item) => item &&
        <Button key={item.label} icon={item.icon} onClick={item.run}>{item.label}</Button>)}
      <Menu small={inRow} label={`Actions for ${name}`} items={[
        ...(inRow ? usual : []),
        deletes && { label: "Remove…", icon: Trash2, danger: true, run: () => { removeSource(namespace, name); } },
      ]} />
      {dialog === "hold" && <HoldDialog source={source} onClose={close} />}
      {dialog === "undo" && <UndoDialog source={source} onClose={close} />}
    </>
  );
}

function HoldDialog({ source: { metadata: { namespace, name } }, onClose }: { source: Source; onClose: () => void }) {
  const [reason, setReason] = useState("");
  const run = async () => {
    await merge(pathOf(sources, namespace, name), { spec: { hold: reason.trim() || `set on ${moment(peerTime())}` } });
    toast(`The source ${name} is on hold.`);
  };
  return (
    <Dialog title={`Hold ${name}`} onClose={onClose} action={{ label: "Hold", run }}>
      <p>No update begins until you resume it, and changes by hand stay. An update that is under way goes on to its end.</p>
      <TextField label="Reason" hint="Everybody who looks at the source sees it." placeholder="stocktaking until Monday"
        value={reason} onValue={setReason} />
    </Dialog>
  );
}
