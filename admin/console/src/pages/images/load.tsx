// `rookery image load`.

import { useState } from "preact/hooks";
import { ask, lines } from "../../api/client";
import { Dialog } from "../../ui/dialog";
import { Field } from "../../ui/form";
import { toast } from "../../ui/toast";

interface Result {
  peer: string;
  names?: string[];
  error?: string;
}

async function load(file?: File) {
  const answer = await ask("/rookery/v1/images", { method: "POST", body: file, type: "application/octet-stream" });
  const results: Result[] = [];
  for await (const some of lines(answer)) results.push(...some.map((line) => JSON.parse(line) as Result));
  const first = results[0]?.error;
  if (first && results.every(({ error }) => error === first)) throw new Error(`It was not loaded: ${first}`);
  if (results.some(({ error }) => error)) {
    const each = results.map(({ peer, error = "loaded" }) => `${peer}: ${error}`).sort();
    throw new Error(["It was not loaded on every machine. Check the file and the disks, and try again.", ...each].join("\n"));
  }
  toast(`Loaded ${results[0]?.names?.join(", ") ?? "the image"} on ${results.map(({ peer }) => peer).sort().join(", ")}.`);
}

export function LoadDialog({ onClose }: { onClose: () => void }) {
  const [file, setFile] = useState<File>();
  return (
    <Dialog title="Load an archive" onClose={onClose} action={{ label: "Load", disabled: !file, run: () => load(file) }}>
      <Field label="Archive" hint="A file of docker save, podman save or skopeo. Every machine that is up gets it. Keep this tab open.">
        {(control) => <input {...control} type="file" onChange={(event) => { setFile(event.currentTarget.files?.[0]); }} />}
      </Field>
    </Dialog>
  );
}
