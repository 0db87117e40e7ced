// Making a backup, and downloading one.

import { useState } from "preact/hooks";
import { ask, post, url } from "../../api/client";
import { bytes } from "../../model/format";
import { confirmThen, openDialog } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { download } from "../../ui/download";
import { CheckField } from "../../ui/form";
import { Note } from "../../ui/notes";
import { type Closing } from "./dialogs";
import type { Backup, Backups } from "./types";

export function backUpNow(backups: Backups) {
  openDialog((close) => <BackUp backups={backups} close={close} />);
}

function BackUp({ backups: { to, peer, restic, volumes: scheduled }, close }: Closing & { backups: Backups }) {
  const [volumes, setVolumes] = useState(scheduled);
  const run = () => post("/rookery/v1/backups", { volumes });
  return (
    <Dialog title="Back up now" onClose={close} action={{ label: "Back up", run }}>
      <p>{peer} saves all objects and Secrets in <code>{to}</code>, and reads the file back. Applications keep running.
        The schedule never deletes this backup.</p>
      <CheckField label={`With the files of all volumes${restic ? ", by restic" : ""}`} value={volumes} onValue={setVolumes} />
    </Dialog>
  );
}

/** A download needs the session's token, so it passes through the browser's memory. */
const maxDownload = 2 ** 30;

export function downloadBackup({ name, bytes: size, encrypted }: Backup, { to, restic }: Backups) {
  const title = "Download this backup", file = <p class="backup-name"><code>{name}</code></p>;
  if (size > maxDownload) {
    openDialog((close) => (
      <Dialog title={title} onClose={close}>
        {file}<p>With {bytes(size)} it is too large for a browser's memory. Copy it from <code>{to}</code>.</p>
      </Dialog>
    ));
    return;
  }
  confirmThen({
    title, action: `Download ${bytes(size)}`,
    body: (
      <>
        {file}
        {encrypted ? <p>It is encrypted. To restore it, you need the key file too.</p> : (
          <Note tone="warn" title="It is not encrypted">
            Whoever can read it can become an administrator of this cluster.
          </Note>
        )}
        {restic && <p>The files of volumes are not in it, but in the restic repository.</p>}
      </>
    ),
    run: async () => { download(name, await (await ask(url`/rookery/v1/backups/${name}/file`)).blob()); },
  });
}
