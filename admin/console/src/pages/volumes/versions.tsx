// The earlier versions of a file or folder. The types follow those of the package volume/files/fileops.

import { Download, FileText, History, RotateCcw } from "lucide-preact";
import { post, read, url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { refresh, useFresh } from "../../api/poll";
import { useRights } from "../../api/rights";
import { hold } from "../../frame/place";
import { bytes, moment } from "../../model/format";
import { Button, ButtonLink } from "../../ui/button";
import { confirmThen, openDialog } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { Ago } from "../../ui/marks";
import { Await, Empty, Note } from "../../ui/notes";
import { toast } from "../../ui/toast";
import { snapshots } from "./api";
import type { Closing } from "./dialogs";
import { downloadFile, keptPrefix, nameOf, pageOf, routeOf, type Entry, type FilePath } from "./files-api";
import "./volumes.css";

/** Its kind is empty if nothing is there. */
type Summary = Pick<Entry, "size" | "modified"> & { kind: Entry["kind"] | "" };

interface Earlier {
  point: string;
  snapshot: string;
  at: string;
  file: Summary;
  differs: boolean;
  error?: string;
}

const titleOf = (at: FilePath) => nameOf(at) || "this volume";

/** It is shown to those who may read snapshots. `at` may be in one: the versions are those of its claim. */
export function VersionsButton({ at, small }: { at: FilePath; small?: boolean }) {
  const live = { ...at, snapshot: "", readOnly: !at.snapshot && at.readOnly };
  const open = () => { openDialog((close) => <Versions at={live} close={close} />); };
  if (!useRights(at.namespace).may("create", kinds.claims)) return null;
  return small
    ? <Button small look="quiet" icon={History} label={`Versions of ${titleOf(at)}`} onClick={open} />
    : <Button icon={History} onClick={open}>Versions</Button>;
}

function Versions({ at, close }: Closing & { at: FilePath }) {
  const route = `${routeOf(at)}&op=versions`;
  // Not polled: each answer opens all snapshots.
  const live = useFresh(route, async (signal) => {
    const { present, items, kept = [] } = await read<{ present: Summary; items: Earlier[]; kept?: Earlier[] }>(route, { signal });
    return { present, items: [...items, ...kept].sort((a, b) => Date.parse(b.at) - Date.parse(a.at)) };
  });
  return (
    <Dialog title={`Versions of ${titleOf(at)}`} onClose={close}>
      <Await live={live}>
        {({ present, items }) => (
          <>
            <p class="soft">
              {present.kind ? <>Now it has {bytes(present.size)}, and was changed <Ago time={present.modified} />.</> : "It is deleted."}
            </p>
            {items.map((v) => v.error && <Note key={v.snapshot} tone="warn" title={`${v.point} cannot be read`}>{v.error}</Note>)}
            {items.some((v) => v.differs) ? (
              <ul class="file-versions" aria-label="Versions">
                {items.map((v) => v.differs && <Row key={v.snapshot} at={at} version={v} present={present} />)}
              </ul>
            ) : <Empty icon={History} title="No snapshot has another version">Backups are not searched.</Empty>}
          </>
        )}
      </Await>
    </Dialog>
  );
}

interface Choice {
  at: FilePath;
  version: Earlier;
  present: Summary;
}

function Row({ at, version, present }: Choice) {
  const { may } = useRights(at.namespace), { kind, size, modified } = version.file;
  const then = { ...at, snapshot: version.snapshot }, when = moment(version.at), folder = kind === "directory";
  const kept = version.snapshot.startsWith(keptPrefix);
  const restorable = at.path && !at.readOnly && may("update", kinds.claims) && may("delete", kinds.pods) && may("create", snapshots);
  return (
    <li>
      <div>
        <strong class="number">{when}</strong>
        <p class="soft small">{bytes(size)}, changed <Ago time={modified} />{kept && ", in kept data"}</p>
      </div>
      <div class="row">
        {folder && <ButtonLink small icon={FileText} label={`Files of ${when}`} href={pageOf(then)}>Files</ButtonLink>}
        {(folder || kind === "file") && (
          <Button small icon={Download} label={`Download the version of ${when}`} onClick={() => downloadFile(then, folder)} />
        )}
        {restorable && (
          <Button small icon={RotateCcw} label={`Restore the version of ${when}`}
            onClick={() => { restoreVersion(at, version, present.kind); }}>Restore</Button>
        )}
      </div>
    </li>
  );
}

/** `present` is the kind of what is at the path now. */
export function restoreVersion(at: FilePath, version: Pick<Earlier, "snapshot" | "at">, present: Summary["kind"]) {
  confirmThen({
    title: `Restore ${nameOf(at)}?`, action: "Restore",
    body: (
      <>
        <p>
          It goes back to {moment(version.at)}, and nothing stops.
          {present === "directory" && " Files that were added to it since are removed."}
        </p>
        {present && (
          <p>The present version stays among its versions for two days. First stop a service that has it open, as a database does.</p>
        )}
      </>
    ),
    run: async () => {
      await post(routeOf(at) + url`&op=restore&from=${version.snapshot}`).finally(hold());
      toast(`${nameOf(at)} is restored.`);
      refresh();
    },
  });
}
