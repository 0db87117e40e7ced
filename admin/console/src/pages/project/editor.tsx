// The files of a project in an editor, one at a time.

import { Pencil, Plus, Trash2 } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { Editor } from "../../editor/editor";
import { Button } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { Segments, TextField } from "../../ui/form";
import { Card } from "../../ui/page";
import { DropZone, UploadButton, type TextFile } from "../deploy/upload";
import { fileNameError, mainOf, withFiles, withoutFile, withRenamed, type Files } from "./files";

const composeHint = "Paste a Compose file here, or drop it with the files that it needs.";
const envHint = "NAME=value\nThese fill in ${NAME} in the Compose file.";

export function FilesEditor({ files, onFiles, children }: { files: Files; onFiles: (files: Files) => void; children?: ComponentChildren }) {
  const [chosen, setChosen] = useState("");
  const [naming, setNaming] = useState<"Add" | "Rename">();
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
  const named = (to: string) => {
    const others = withoutFile(files, to);
    onFiles(naming === "Rename" ? withRenamed(files, name, to) : { ...others, files: [...others.files, { name: to, text: "" }] });
    setChosen(to);
  };
  const write = (text: string) => { onFiles({ ...files, files: files.files.map((f) => (f === file ? { ...f, text } : f)) }); };
  return (
    <DropZone onFiles={add}>
      <Card>
        <div class="row apart">
          <Segments label="File" value={name} onValue={setChosen} options={files.files.map((f) => [f.name, f.name] as const)} />
          <div class="row">
            {file !== main && name !== ".env" && (
              <>
                <Button small look="quiet" icon={Pencil} label={`Rename ${name}`} onClick={() => { setNaming("Rename"); }} />
                <Button small look="quiet" icon={Trash2} label={`Remove ${name}`} onClick={remove} />
              </>
            )}
            <Button small icon={Plus} onClick={() => { setNaming("Add"); }}>Add a file</Button>
            <UploadButton onFiles={add} />
          </div>
        </div>
        <Editor key={name} label={`Text of ${name}`} rows={18} value={file.text} onValue={write}
          language={file === main || files.compose?.includes(name) || name.includes("compose.") ? "yaml" : "text"}
          placeholder={file === main ? composeHint : name === ".env" ? envHint : ""} />
        {children}
      </Card>
      {naming && (
        <NameDialog files={files} from={naming === "Rename" ? name : ""} onName={named} onClose={() => { setNaming(undefined); }} />
      )}
    </DropZone>
  );
}

/** Asks for the path of the file `from`, or of a new one if that is empty. */
function NameDialog({ files, from, onName, onClose }: { files: Files; from: string; onName: (name: string) => void; onClose: () => void }) {
  const [typed, setTyped] = useState(from);
  const name = typed.trim().replace(/^\.\//, ""), unchanged = name === "" || name === from;
  const error = !unchanged && fileNameError(files, name);
  return (
    <Dialog title={from ? `Rename ${from}` : "Add a file"} onClose={onClose}
      action={{ label: from ? "Rename" : "Add", disabled: unchanged || !!error, run: () => { onName(name); } }}>
      <TextField label="Path" mono placeholder="conf/nginx.conf" value={typed} onValue={setTyped} error={error}
        hint="A file that the Compose file mounts, includes, or names as an env_file." />
    </Dialog>
  );
}
