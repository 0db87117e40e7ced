// The files of a project in an editor, one at a time.

import { Plus, Trash2 } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { Editor } from "../../editor/editor";
import { Button } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { Segments, TextField } from "../../ui/form";
import { Card } from "../../ui/page";
import { DropZone, UploadButton, type TextFile } from "../deploy/upload";
import { fileNameError, mainOf, withFiles, withoutFile, type Files } from "./files";

const composeHint = "Paste a Compose file here, or drop it with the files that it needs.";
const envHint = "NAME=value\nThese fill in ${NAME} in the Compose file.";

export function FilesEditor({ files, onFiles, children }: { files: Files; onFiles: (files: Files) => void; children?: ComponentChildren }) {
  const [chosen, setChosen] = useState("");
  const [adding, setAdding] = useState(false);
  const main = mainOf(files), file = files.files.find((f) => f.name === chosen) ?? main;
  if (!file) return null;
  const { name } = file;
  const add = (added: TextFile[]) => { onFiles(withFiles(files, added)); };
  const remove = () => {
    confirmThen({
      title: `Remove ${name}?`, action: "Remove", danger: true, body: "The project loses it when the files are applied.",
      run: () => { onFiles(withoutFile(files, name)); },
    });
  };
  const write = (text: string) => { onFiles({ ...files, files: files.files.map((f) => (f === file ? { ...f, text } : f)) }); };
  return (
    <DropZone onFiles={add}>
      <Card>
        <div class="row apart">
          <Segments label="File" value={name} onValue={setChosen} options={files.files.map((f) => [f.name, f.name] as const)} />
          <div class="row">
            {file !== main && name !== ".env" && <Button small look="quiet" icon={Trash2} label={`Remove ${name}`} onClick={remove} />}
            <Button small icon={Plus} onClick={() => { setAdding(true); }}>Add a file</Button>
            <UploadButton onFiles={add} />
          </div>
        </div>
        <Editor key={name} label={`Text of ${name}`} rows={18} value={file.text} onValue={write}
          language={file === main || files.compose?.includes(name) || name.includes("compose.") ? "yaml" : "text"}
          placeholder={file === main ? composeHint : name === ".env" ? envHint : ""} />
        {children}
      </Card>
      {adding && (
        <NewFile files={files} onClose={() => { setAdding(false); }}
          onName={(added) => { onFiles({ ...files, files: [...files.files, { name: added, text: "" }] }); setChosen(added); }} />
      )}
    </DropZone>
  );
}

function NewFile({ files, onName, onClose }: { files: Files; onName: (name: string) => void; onClose: () => void }) {
  const [typed, setTyped] = useState("");
  const name = typed.trim().replace(/^\.\//, ""), error = name !== "" && fileNameError(files, name);
  return (
    <Dialog title="Add a file" onClose={onClose} action={{ label: "Add", disabled: name === "" || !!error, run: () => { onName(name); } }}>
      <TextField label="Path" mono placeholder="nginx.conf" value={typed} onValue={setTyped} error={error}
        hint="A file that the Compose file mounts, includes, or names as an env_file." />
    </Dialog>
  );
}
