import { useState } from "preact/hooks";
import { failureOf } from "../api/client";
import { pathOf, statefulSets } from "../api/kinds";
import type { Workload } from "../model/applications";
import { autoscaling, changeDeletes, scalingDeletes } from "../model/loss";
import { TypedName } from "../ui/confirm";
import { Note } from "../ui/notes";
import { textAt, type Fields } from "./json";
import { current } from "./requests";

/** The StatefulSets whose claims these changes may delete: by their own replicas, or by an autoscaler's. */
export async function losers(changes: readonly { live: Fields | null; after?: Fields }[]): Promise<string[]> {
  const names = await Promise.all(changes.map(async ({ live, after }) => {
    if (changeDeletes(live, after)) return [textAt(after, "metadata", "name")];
    const scaled = autoscaling(live, after);
    if (!scaled) return [];
    const namespace = textAt(after, "metadata", "namespace");
    const isTarget = (one: Fields | undefined) => one?.kind === statefulSets.kind &&
      textAt(one, "metadata", "namespace") === namespace && textAt(one, "metadata", "name") === scaled.name;
    const target = changes.find((other) => other.live && isTarget(other.after))?.after ??
      await current(pathOf(statefulSets, namespace, scaled.name)).catch(unlessForbidden);
    return target && scalingDeletes(target as unknown as Workload, scaled.fewest) ? [scaled.name] : [];
  }));
  return [...new Set(names.flat())];
}

function unlessForbidden(thrown: unknown): undefined {
  if (failureOf(thrown).code !== 403) throw thrown;
}

/** The question before fewer pods of StatefulSets with these names delete their volumes. Without any, it is `agreed`. */
export function useLoss(names: string[]) {
  const [typed, setTyped] = useState("");
  const deletes = names.length > 0, name = names.join(" ");
  const question = deletes && (
    <>
      <Note tone="bad" title="The volumes of the pods that go are deleted">
        The claim retention policy of {names.join(" and ")} says so.
      </Note>
      <TypedName name={name} value={typed} onValue={setTyped} />
    </>
  );
  return { question, deletes, agreed: !deletes || typed.trim() === name };
}
