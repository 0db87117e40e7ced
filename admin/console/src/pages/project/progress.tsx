// How a verb goes, or has gone.

import { Button, ButtonLink } from "../../ui/button";
import { Note, Prose } from "../../ui/notes";
import { Findings } from "./findings";
import type { ProjectState } from "./state";
import { Updated } from "./updated";
import { isRefused, isRunning, note, verbs, type Finding, type Work } from "./work";

/** `edit` is the address of the editor, unless that is open. */
export function Progress({ project, work, edit }: { project: ProjectState; work?: Work; edit?: string }) {
  const unfinished = project.source ? undefined : project.stored.value?.unfinished;
  if (work && isRunning(work)) {
    return (
      <div role="status">
        <Note tone="busy" title={`${[verbs[work.verb].doing, ...work.services ?? []].join(" ")}…`}>
          {work.verb === "up" && "Images that no machine has are pulled first. "}It goes on if you close this page.
        </Note>
      </div>
    );
  }
  const { failure, outcome, draft } = work ?? {};
  const again = edit && <ButtonLink small href={edit}>{draft ? "Back to your edit" : "Open the files"}</ButtonLink>;
  const dismiss = <Button small onClick={() => { note(project.namespace); }}>Dismiss</Button>;
  const action = draft ? again : dismiss; // dismissing would delete the draft
  const failed = work && (work.services ? `${work.services.join(", ")}: ` : "") + verbs[work.verb].failed;
  // The notes of an order say which other services it has ended too.
  const shown = ({ severity }: Finding) => severity === "refusal" || (!draft && (severity === "warning" || !!work?.services));
  return (
    <>
      {work && failure !== undefined && (
        <Note tone="bad" title={failed} action={action}><Prose text={failure} /></Note>
      )}
      {outcome?.notStarted && (
        <Note tone="warn" title={work?.verb === "start" ? failed : "It was applied, and has not started"} action={action}>
          <Prose text={outcome.notStarted} />
        </Note>
      )}
      {work?.verb === "update" && outcome && !isRefused(outcome) && <Updated outcome={outcome} action={dismiss} />}
      <Findings findings={outcome?.findings?.filter(shown)} />
      {failure === undefined && unfinished !== undefined && (
        <Note tone="warn" title="The files are not all applied" action={again}>
          {unfinished ? <Prose text={unfinished} /> : "Somebody is applying them now, or was interrupted."}
          {"\n"}To apply them again finishes it.
        </Note>
      )}
    </>
  );
}
