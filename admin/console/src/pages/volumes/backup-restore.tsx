// Restoring what is missing of a namespace from a backup.

import { useState } from "preact/hooks";
import { post, url } from "../../api/client";
import { settled } from "../../api/live";
import { usePlan } from "../../api/plan";
import { usePoll } from "../../api/poll";
import { bytes, moment } from "../../model/format";
import { openDialog } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { CheckField, SelectField } from "../../ui/form";
import { Command } from "../../ui/marks";
import { Note } from "../../ui/notes";
import { changes, Preview } from "./backup-plan";
import { Planned, type Closing } from "./dialogs";
import type { Backup, BackupPlan, Backups } from "./types";

const titleOf = (backup: Backup) => `Restore from the backup of ${moment(backup.made)}`;

export function restoreBackup(backup: Backup, { encrypted, writeOnly }: Backups) {
  const locked = backup.encrypted && (writeOnly || !encrypted);
  openDialog((close) => (!locked ? <Restore backup={backup} close={close} /> : (
    <Dialog title={titleOf(backup)} onClose={close}>
      <p>The peers do not have the key that opens this backup. Run this where you have the file and the key:</p>
      <Command text="rookery backup restore FILE --key-file KEY --namespace NAMESPACE" />
    </Dialog>
  )));
}

/** The body of the request. */
interface Wish {
  namespace: string;
  emptyVolumes?: boolean;
  withoutSecrets?: boolean;
}

function Restore({ backup, close }: Closing & { backup: Backup }) {
  const path = url`/rookery/v1/backups/${backup.name}`, index = usePoll<{ namespaces: string[] }>(path, 3600);
  const [wish, setWish] = useState<Wish>({ namespace: "" });
  const complete = wish.namespace !== "";
  const plan = usePlan<BackupPlan>(`${path}/restore`, complete ? wish : null);
  const action = { label: "Restore", run: () => post(`${path}/restore`, wish), disabled: !changes(plan.value?.steps) };
  return (
    <Dialog wide title={titleOf(backup)} onClose={close} action={action}>
      <p>This creates what is missing. No object and no volume that exists is overwritten.</p>
      <Planned plan={index}>
        {({ namespaces }) => (
          <SelectField label="Namespace" value={wish.namespace} options={[["", "Choose one"], ...namespaces]}
            onValue={(namespace) => { setWish({ namespace }); }} />
        )}
      </Planned>
      <Concessions refusal={plan.value?.refusal ?? ""} wish={wish} onWish={setWish} />
      {complete && !settled(plan) && (
        <Note tone="busy">The backup is read and verified, all {bytes(backup.bytes)} of it. Nothing is changed yet.</Note>
      )}
      {settled(plan) && <Planned plan={plan}>{(value) => <Preview plan={value} />}</Planned>}
    </Dialog>
  );
}

interface Wishing {
  wish: Wish;
  onWish: (wish: Wish) => void;
}

/** The two ways around a refusal, each offered once the refusal has named its flag. */
function Concessions({ refusal, wish, onWish }: Wishing & { refusal: string }) {
  return (
    <>
      {(wish.emptyVolumes !== undefined || refusal.includes("--empty-volumes")) && (
        <CheckField label="Create the claims whose files are not in the backup, empty" value={wish.emptyVolumes ?? false}
          hint="Their applications start without their data."
            onValue={(emptyVolumes) => { onWish({ ...wish, emptyVolumes }); }} />
      )}
      {(wish.withoutSecrets !== undefined || refusal.includes("--without-secrets")) && (
        <CheckField label="Leave out the Secrets that cannot be decrypted" value={wish.withoutSecrets ?? false}
          onValue={(withoutSecrets) => { onWish({ ...wish, withoutSecrets }); }} />
      )}
    </>
  );
}
