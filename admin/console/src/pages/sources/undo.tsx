// Goes back to the revision before. The peer says what that would do, by the code that does it.

import { useState } from "preact/hooks";
import { post, url } from "../../api/client";
import { statefulSets } from "../../api/kinds";
import { settled } from "../../api/live";
import { usePlan } from "../../api/plan";
import { user } from "../../api/session";
import { useList } from "../../api/watch";
import { moment } from "../../model/format";
import { scalingDeletes } from "../../model/loss";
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
  const fragile = useFragile(namespace, name), scales = undoing?.dataOnly ? [] : fragile ?? [];
  const destroys = dataIn.length > 0 || !!undoing?.emptyClaims || scales.length > 0;
  const run = async () => {
    const { id = "" } = await post<Undoing>(path, { dataIn, from: undoing?.digest });
    await answer(namespace, name, id);
  };
  return (
    <Dialog title={`Undo the last update of ${name}?`} onClose={onClose}
      action={{ label: "Undo", run, danger: true, disabled: !undoing || !fragile || (destroys && typed.trim() !== name) }}>
      {undoing ? <Effects undoing={undoing} />
        : failure ? <Note tone="warn"><Prose text={failure.message} /></Note> : <Loading />}
      {scales.length > 0 && (
        <Note tone="bad" title="If that revision has fewer replicas, the volumes of the pods that go are deleted">
          The claim retention policy of {scales.join(" and ")} says so.
        </Note>
      )}
      {choices.map((choice) => (
        <CheckField key={choice} label={`Take the data in ${choice} back too`} value={dataIn.includes(choice)}
          onValue={(on) => { setDataIn(choices.filter((other) => (other === choice ? on : dataIn.includes(other)))); }} />
      ))}
      {destroys && <TypedName name={name} value={typed} onValue={setTyped} />}
    </Dialog>
  );
}

const sourceLabel = "delivery.rookery.io/source";

/** The StatefulSets of a Source that lose claims with fewer replicas; undefined while they are read. */
function useFragile(namespace: string, name: string): string[] | undefined {
  const sets = useList(statefulSets, user.value?.admin ? "" : namespace, { labelSelector: sourceLabel });
  const owner = `${namespace}.${name}`;
  const isOwn = (label = "") => label === owner || label.startsWith(`${owner.slice(0, 46)}_`); // a long one ends in a hash
  if (!settled(sets)) return undefined;
  return (sets.value ?? []).filter((set) => isOwn(set.metadata.labels?.[sourceLabel]) && scalingDeletes(set, 0))
    .map((set) => set.metadata.name);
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
        <Note tone="warn" title="A claim that the update has pruned gets its data only while that is kept">
          That is a day by default. If its namespace was pruned too, first hold the source and <a href="#/volumes/deleted">restore the claim</a>.
        </Note>
      )}
    </>
  );
}
