// The two steps of an edit: the files, and then what they would change.

import { ArrowLeft, ArrowRight } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { slipIn } from "../../editor/slips";
import { aliasOf } from "../../model/volumes";
import { Button } from "../../ui/button";
import { Form } from "../../ui/form";
import { Note } from "../../ui/notes";
import { FileChanges, ObjectChanges, removedServices } from "./changes";
import { FilesEditor } from "./editor";
import { mainOf, same, unused, type Files } from "./files";
import { Findings } from "./findings";
import { isRefused, preview, type Draft, type Outcome } from "./work";

interface Props {
  namespace: string;
  draft: Draft;
  onFiles: (files: Files) => void;
  /** The stored files, if there are any. */
  before?: Files;
  /** It throws if the fields among the children are not right. */
  check?: () => void;
  action: string;
  /** It gets the draft that was reviewed. */
  onApply: (draft: Draft) => void;
  /** Beside the button that reviews. */
  buttons?: ComponentChildren;
  /** Below the editor. */
  children?: ComponentChildren;
}

export function Edit({ namespace, draft, onFiles, before, check, action, onApply, buttons, children }: Props) {
  const [asked, setAsked] = useState<{ namespace: string; draft: Draft; outcome: Outcome }>();
  // What was typed while the peer was asked is not what it has answered about.
  const current = asked?.namespace === namespace && asked.draft.files === draft.files && asked.draft.base === draft.base;
  const reviewing = current && !isRefused(asked.outcome);
  useLayoutEffect(() => { if (reviewing) scrollTo(0, 0); }, [reviewing]);
  if (reviewing) {
    return <Reviewed {...asked} before={before} action={action} onBack={() => { setAsked(undefined); }} onApply={onApply} />;
  }
  const text = mainOf(draft.files)?.text ?? "", slip = current && slipIn(text);
  const review = async () => {
    if (!text.trim()) throw new Error("Paste or upload a Compose file first.");
    if (/^apiVersion:/m.test(text) && !/^services:/m.test(text)) {
      throw new Error("This is a Kubernetes manifest: go back to Deploy, and choose that.");
    }
    check?.();
    setAsked({ namespace, draft, outcome: await preview(namespace, draft) });
  };
  return (
    <Form onSubmit={review} buttons={<div class="row end">{buttons}<Button submit look="primary" icon={ArrowRight}>Review</Button></div>}>
      <FilesEditor files={draft.files} onFiles={onFiles}>{children}</FilesEditor>
      <Unused files={draft.files} />
      {isRefused(asked?.outcome) && <Findings findings={asked?.outcome.findings} />}
      {slip && <Note tone="warn">Line {text.slice(0, slip.offset).split("\n").length}: {slip.message}.</Note>}
    </Form>
  );
}

function Unused({ files }: { files: Files }) {
  const names = unused(files);
  return names.length > 0 && (
    <Note tone="warn" title={`The Compose file does not name ${names.join(", ")}`}>
      If a service is to read a file, rename it to the path that the service mounts, as conf/nginx.conf for ./conf.
    </Note>
  );
}

function Reviewed(props: Pick<Props, "draft" | "before" | "action" | "onApply"> & { outcome: Outcome; onBack: () => void }) {
  const { draft, before, outcome: { findings, changes = [], starts, recreates }, action, onBack, onApply } = props;
  const removed = removedServices(changes);
  const fresh = changes.flatMap(({ before: was, after }) => (!was && after?.kind === "PersistentVolumeClaim" ? aliasOf(after) : []));
  return (
    <>
      {removed.length > 0 && (
        <Note tone="warn" title={`This removes ${removed.join(", ")}`}>
          Volumes are not deleted.
          {fresh.length > 0 && ` But ${fresh.join(", ")} will be new: an anonymous volume does not follow a renamed service.`}
        </Note>
      )}
      {recreates && (
        <Note tone="warn" title={`This recreates ${recreates.join(", ")}`}>
          New containers begin without the logs and the files that are outside their volumes.
        </Note>
      )}
      {starts && <Note tone="warn" title={`This also starts what does not run now: ${starts.join(", ")}`} />}
      <Unused files={draft.files} />
      <Findings findings={findings} />
      {before && <FileChanges before={before} after={draft.files} />}
      <ObjectChanges changes={changes} unexplained={!before || same(before, draft.files)} />
      <div class="row end project-buttons">
        <Button icon={ArrowLeft} onClick={onBack}>Back</Button>
        <Button look="primary" onClick={() => { onApply(draft); }}>{action}</Button>
      </div>
    </>
  );
}
