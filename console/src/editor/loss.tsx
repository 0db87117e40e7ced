import { useState } from "preact/hooks";
import { TypedName } from "../ui/confirm";
import { Note } from "../ui/notes";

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
