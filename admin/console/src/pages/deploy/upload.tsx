// Text files from the user's computer, chosen or dropped.

import { Upload } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";
import { failureOf } from "../../api/client";
import { textOf } from "../../editor/file";
import { Button } from "../../ui/button";
import { toast } from "../../ui/toast";
import "./deploy.css";

export interface TextFile {
  name: string;
  text: string;
}

/** The API takes no larger request. */
const largest = 3 << 20;

async function read(file: File): Promise<TextFile> {
  if (file.size > largest) throw new Error(`${file.name} is larger than 3 MiB: use the command rookery for it.`);
  return { name: file.name, text: await textOf(file) };
}

type Take = (files: TextFile[]) => void;

function deliver(files: FileList | null | undefined, take: Take) {
  if (!files?.length) return;
  Promise.all([...files].map(read)).then(take, (thrown: unknown) => { toast(failureOf(thrown).message, "bad"); });
}

export function UploadButton({ onFiles }: { onFiles: Take }) {
  const input = useRef<HTMLInputElement>(null);
  return (
    <>
      <Button small icon={Upload} onClick={() => input.current?.click()}>Upload</Button>
      <input ref={input} type="file" multiple hidden onChange={({ currentTarget }) => {
        deliver(currentTarget.files, onFiles);
        currentTarget.value = ""; // so that the same file can be chosen again
      }} />
    </>
  );
}

/** Takes files that are dropped on its children, before an editor among them would paste them at the pointer. */
export function DropZone({ onFiles, children }: { onFiles: Take; children: ComponentChildren }) {
  const [over, setOver] = useState(false);
  const ofFiles = (then: (event: DragEvent) => void) => (event: DragEvent) => {
    if (!event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault();
    event.stopPropagation();
    then(event);
  };
  return (
    <div class={over ? "deploy-drop over" : "deploy-drop"} onDragOverCapture={ofFiles(() => { setOver(true); })}
      onDragLeave={() => { setOver(false); }}
      onDropCapture={ofFiles((event) => { setOver(false); deliver(event.dataTransfer?.files, onFiles); })}>
      {children}
    </div>
  );
}
