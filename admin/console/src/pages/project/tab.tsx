// The stored files of a project, to be edited.

import { useMemo, useState } from "preact/hooks";
import { go, useHold } from "../../frame/place";
import { Button } from "../../ui/button";
import { Await, Note } from "../../ui/notes";
import { Drift } from "./drift";
import { Edit } from "./edit";
import { noFiles, rebased, same, toEdit, type Files, type StoredFiles } from "./files";
import type { ProjectState } from "./state";
import { begin, note, works, type Draft } from "./work";

export function FilesTab({ project, home }: { project: ProjectState; home: string }) {
  return <Await live={project.stored}>{(stored) => <Stored project={project} stored={stored} home={home} />}</Await>;
}

const draftOf = (files: Files, base: string): Draft => ({ files, base, from: files });

function Stored({ project, stored, home }: { project: ProjectState; stored: StoredFiles | null; home: string }) {
  const { namespace, record, services } = project, version = stored?.version ?? "";
  const [edited, setEdited] = useState<Draft | undefined>(works.peek().get(namespace)?.draft);
  // eslint-disable-next-line react-hooks/exhaustive-deps -- the version stands for the files
  const untouched = useMemo(() => draftOf(toEdit(stored?.files ?? noFiles), version), [version]);
  const dirty = edited !== undefined && !same(edited.files, untouched.files);
  const draft = dirty ? edited : untouched;
  useHold(dirty);
  const discard = () => {
    setEdited(undefined);
    note(namespace);
  };
  const keep = () => {
    setEdited({ ...untouched, files: draft.from ? rebased(draft.from, draft.files, untouched.files) : draft.files });
  };
  const apply = (reviewed: Draft) => {
    begin(namespace, project.name, "up", { draft: reviewed });
    go(home);
  };
  const directory = record.value?.data?.directory ?? "";
  return (
    <>
      {draft.base !== version && (
        <Note tone="warn" title="Somebody has changed the files meanwhile" action={
          <>
            <Button small onClick={discard}>Take theirs</Button>
            <Button small onClick={keep}>Keep mine</Button>
          </>
        }>
          If you keep yours, they keep the files that you have not changed. The review shows what you take back in the others.
        </Note>
      )}
      {!stored && record.value && (
        <Note tone="idle" title="The cluster does not have this project's files">
          Paste or upload them, or run <code>rookery compose up -d</code> in the project's directory, which stores them.
        </Note>
      )}
      {stored && directory.startsWith("/") && (
        <Note tone="idle">
          These files are from <code>{directory}</code>. Review says whether your edit is written there too.
        </Note>
      )}
      {stored && stored.unfinished === undefined && !!services.value?.length && <Drift namespace={namespace} stored={untouched} />}
      <Edit namespace={namespace} draft={draft} onFiles={(files) => { setEdited({ ...draft, files }); }} before={stored?.files}
        action="Apply" onApply={apply} buttons={dirty && <Button onClick={discard}>Discard the edit</Button>} />
    </>
  );
}
