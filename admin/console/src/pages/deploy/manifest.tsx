// Applies a manifest that is pasted, uploaded or dropped.

import { ArrowRight } from "lucide-preact";
import { useState } from "preact/hooks";
import { Editor } from "../../editor/editor";
import { readManifest } from "../../editor/manifest";
import { Review } from "../../editor/review";
import { useHold } from "../../frame/place";
import { Button } from "../../ui/button";
import { Form } from "../../ui/form";
import { Card } from "../../ui/page";
import { checkTarget, namespaceObjects, TargetField, useTarget } from "./target";
import { DropZone, UploadButton, type TextFile } from "./upload";

const placeholder = "Paste YAML or JSON here, or drop files.\nLines of --- divide objects.";

export function FromManifest() {
  const [text, setText] = useState("");
  const [applied, setApplied] = useState("");
  const [reviewed, setReviewed] = useState<{ manifest: string | object[]; namespace: string }>();
  const target = useTarget("");
  useHold(text.trim() !== "" && text !== applied);

  if (reviewed) return <Review {...reviewed} onBack={() => { setReviewed(undefined); }} onApplied={() => { setApplied(text); }} />;
  // Files follow what is typed, so that none replaces it. What was applied is done with.
  const add = (files: TextFile[]) => {
    setText([text === applied ? "" : text, ...files.map((file) => file.text)].filter((part) => part.trim() !== "")
      .map((part) => (part.endsWith("\n") ? part : `${part}\n`)).join("---\n"));
  };
  const review = () => {
    checkTarget(target);
    const { objects, errors: [error] } = readManifest(text);
    if (error && /^services:/m.test(text)) throw new Error("This is a Compose file: go back to Deploy, and choose that.");
    if (error) throw new Error(`Line ${error.line} has a mistake: correct it first.`);
    if (objects.length === 0) throw new Error("Paste or upload a manifest first.");
    const declared = objects.some((object) => object.kind === "Namespace" && object.metadata.name === target.name);
    setReviewed({ manifest: target.isNew && !declared ? [...namespaceObjects(target), ...objects] : text, namespace: target.name });
  };
  return (
    <Form onSubmit={review} buttons={<div class="row end"><Button submit look="primary" icon={ArrowRight}>Review</Button></div>}>
      <DropZone onFiles={add}>
        <Card title="Objects" actions={<UploadButton onFiles={add} />}>
          <Editor label="Manifest" language="manifest" rows={18} placeholder={placeholder} value={text} onValue={setText} />
          <div class="deploy-fields wide"><TargetField target={target} hint="For the objects that name none." /></div>
        </Card>
      </DropZone>
    </Form>
  );
}
