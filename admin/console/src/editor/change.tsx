// The dialog that shows what an edit would change, and saves it.

import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { failureOf } from "../api/client";
import type { Stored } from "../api/kinds";
import { openDialog } from "../ui/confirm";
import { Dialog } from "../ui/dialog";
import { CheckField } from "../ui/form";
import { Loading, Note, Prose } from "../ui/notes";
import { toast } from "../ui/toast";
import { Diff } from "./diff";
import { preview, save, type Draft, type Edit } from "./edit";
import { textAt } from "./json";
import { losers, useLoss } from "./loss";
import { ManagedNote } from "./managed";
import type { Written } from "./requests";
import { comparable } from "./shown";

export interface Change extends Edit {
  title?: string;
  /** Shown above the difference: what follows from the change. */
  note?: ComponentChildren;
  onSaved?: () => void;
}

/** Opens a dialog with the difference that an edit makes to the object as it is now, and saves it when the user says so. */
export function reviewChange(change: Change): void {
  openDialog((close) => <ChangeDialog change={change} close={close} />);
}

function ChangeDialog({ change, close }: { change: Change; close: () => void }) {
  const [{ draft, losing = [], failure }, setState] = useState<{ draft?: Draft & Written; losing?: string[]; failure?: string }>({});
  const [overwrite, setOverwrite] = useState(false);
  const check = async () => {
    setOverwrite(false);
    setState(await preview(change)
      .then(async (made) => ({ draft: made, losing: await losers([{ live: made.live, after: made.object }]) }))
      .catch((thrown: unknown) => ({ failure: failureOf(thrown).message })));
  };
  // eslint-disable-next-line react-hooks/exhaustive-deps -- a dialog is for one change
  useEffect(() => { void check(); }, []);
  const texts = useMemo(() => draft && comparable(draft.live, draft.object), [draft]);
  const name = `${change.kind.kind} ${textAt(change.base, "metadata", "name")}`;
  const run = async () => {
    if (!draft || !(await save(change, draft))) {
      await check();
      throw new Error("Nothing was saved, because somebody has just changed this object. Look at the difference again.");
    }
    toast(`Saved ${name}`);
    change.onSaved?.();
  };
  const conflicts = draft?.conflicts ?? [];
  const loss = useLoss(losing);
  const disabled = !loss.agreed || !texts || texts.before === texts.after || (conflicts.length > 0 && !overwrite);
  return (
    <Dialog wide title={change.title ?? `Change ${name}`} onClose={close} action={{ label: "Save", run, disabled, danger: loss.deletes }}>
      {failure ? <Note tone="bad" title="This cannot be saved"><Prose text={failure} /></Note> : !draft && <Loading />}
      {draft && <ManagedNote object={draft.live as unknown as Stored} />}
      {conflicts.length > 0 && (
        <Note tone="bad" title="Somebody else has changed the same fields meanwhile">
          <div class="stack tight">
            <ul class="plain">{conflicts.map((path) => <li key={path}><code>{path}</code></li>)}</ul>
            <CheckField label="Replace their values with mine" value={overwrite} onValue={setOverwrite} />
          </div>
        </Note>
      )}
      {draft?.overtaken && conflicts.length === 0 && (
        <Note tone="idle">Other fields have changed since you began. These changes are kept.</Note>
      )}
      {!!draft?.warnings.length && <Note tone="warn"><Prose text={draft.warnings.join("\n")} /></Note>}
      {draft && change.note}
      {texts && <Diff {...texts} />}
      {loss.question}
    </Dialog>
  );
}
