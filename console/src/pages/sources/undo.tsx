// Goes back to the revision before. The peer says what that would do, by the code that does it.

import { useState } from "preact/hooks";
import { post, url } from "../../api/client";
import { usePlan } from "../../api/plan";
import { moment } from "../../model/format";
import { TypedName } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { CheckField } from "../../ui/form";
import { Ago } from "../../ui/marks";
import { Loading, Note, Prose } from "../../ui/notes";
import type { Source } from "./model";
import { answer } from "./request";

interface Undoing {
  from: string;
  to: string;
  digest: string;
  dataOnly?: boolean;
  at?: string;
  restored?: string[];
  kept?: string[];
  emptyClaims?: boolean;
  /** Of the request, unless it was a dry run. */
  id?: string;
}

export function UndoDialog({ source, onClose }: { source: Source; onClose: () => void }) {
  const [{ metadata: { namespace = "", name }, status }] = useState(source);
  const path = url`/rookery/v1/namespaces/${namespace}/sources/${name}/undo`;
  const [dataIn, setDataIn] = useState<string[]>([]), [typed, setTyped] = useState("");
  const { value: undoing, failure } = usePlan<Undoing>(path, { dataIn });
  const choices = (status?.update ?? status?.rejected ?? status?.current)?.checkpoints?.map((c) => c.namespace) ?? [];
  const destroys = dataIn.length > 0 || undoing?.emptyClaims;
  const run = async () => {
    const { id = "" } = await post<Undoing>(path, { dataIn, from: undoing?.digest });
    await answer(namespace, name, id);
  };
  return (
    <Dialog title={`Undo the last update of ${name}?`} onClose={onClose}
      action={{ label: "Undo", run, danger: true, disabled: !undoing || (destroys && typed.trim() !== name) }}>
      {undoing ? <Effects undoing={undoing} />
        : failure ? <Note tone="warn"><Prose text={failure.message} /></Note> : <Loading />}
      {choices.map((choice) => (
        <CheckField key={choice} label={`Take the data in ${choice} back too`} value={dataIn.includes(choice)}
          onValue={(on) => { setDataIn(choices.filter((other) => (other === choice ? on : dataIn.includes(other)))); }} />
      ))}
      {destroys && <TypedName name={name} value={typed} onValue={setTyped} />}
    </Dialog>
  );
}

function Effects({ undoing: { from, to, dataOnly, at, restored, kept, emptyClaims } }: { undoing: Undoing }) {
  return (
    <>
      {dataOnly ? <p><code>{from}</code> was undone, and the site stays at <code>{to}</code>.</p> : (
        <p>
          The site goes back from <code>{from}</code> to <code>{to}</code>, and stays there until the origin has a newer
          revision.
        </p>
      )}
      {restored && at && (
        <Note tone="warn" title={`The source's pods in ${restored.join(", ")} stop`}>
          Their volumes go back to {moment(at)} (<Ago time={at} />). What was written since is kept for 30 days.
        </Note>
      )}
      {kept && <p class="soft">The data in {kept.join(", ")} stays as it is.</p>}
      {emptyClaims && (
        <Note tone="warn" title="A claim that the update has pruned comes back empty">
          To prevent that, first hold the source and <a href="#/volumes/deleted">restore the claim</a>.
        </Note>
      )}
    </>
  );
}
