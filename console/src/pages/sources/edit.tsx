// Changes where a Source is fetched from, and its password. The rest is in its YAML.

import { useState } from "preact/hooks";
import { merge } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { Dialog } from "../../ui/dialog";
import { SelectField, TextField } from "../../ui/form";
import { Note } from "../../ui/notes";
import type { Source } from "./model";
import { ask } from "./request";

const refLabels = { branch: "Branch", tag: "Tag", commit: "Whole hash" };

function formOf({ spec: { git, path = "" } }: Source) {
  const refKind: keyof typeof refLabels = git?.commit ? "commit" : git?.tag ? "tag" : "branch";
  return { url: git?.url ?? "", refKind, ref: git?.[refKind] ?? "", path, username: "", password: "" };
}

type Form = ReturnType<typeof formOf>;

/** A merge patch of the spec with only what the user has changed, so that the changes of others stay. */
function changeOf(was: Form, { url, refKind, ref, path }: Form) {
  const refs = { branch: null, tag: null, commit: null, [refKind]: ref.trim() || null };
  const git = { ...(url !== was.url && { url: url.trim() }), ...((refKind !== was.refKind || ref !== was.ref) && refs) };
  return {
    ...(Object.keys(git).length > 0 && { git }),
    ...(path !== was.path && { path: path.trim().replace(/^\/+/, "") || null }),
  };
}

/** For a Source of a Git repository. */
export function EditDialog({ source, onClose }: { source: Source; onClose: () => void }) {
  const { metadata: { namespace = "", name }, spec: { secretName }, status } = source;
  const [was] = useState(() => formOf(source)), [form, setForm] = useState(was);
  const field = <K extends keyof Form>(key: K) => ({
    value: form[key], onValue: (value: Form[K]) => { setForm((before) => ({ ...before, [key]: value })); },
  });
  const { may } = useRights(namespace), byHttp = /^https?:/.test(form.url.trim());
  const login = byHttp && !!secretName && may("patch", kinds.secrets, { name: secretName });
  const spec = changeOf(was, form), moves = Object.keys(spec).length > 0;
  const stringData = { username: form.username.trim() || undefined, password: form.password || undefined };
  const renews = login && !!(stringData.username ?? stringData.password);
  const run = async () => {
    if (renews) await merge(kinds.pathOf(kinds.secrets, namespace, secretName), { stringData });
    await ask(namespace, name, {}, spec);
  };
  return (
    <Dialog title={`Edit ${name}`} onClose={onClose} action={{ label: "Save and sync", run, disabled: !moves && !renews }}>
      <TextField label="Address" required mono {...field("url")}
        hint={secretName && form.url !== was.url && "The stored login is sent to this address."} />
      <SelectField label="Follow" options={[["branch", "A branch"], ["tag", "A tag"], ["commit", "One commit"]]} {...field("refKind")} />
      <TextField label={refLabels[form.refKind]} mono required={form.refKind !== "branch"} {...field("ref")}
        placeholder={form.refKind === "branch" ? "the default branch" : ""} />
      <TextField label="Directory or file" mono placeholder="the top of the repository" {...field("path")} />
      {login && (
        <>
          <TextField label="User name" placeholder="unchanged" {...field("username")} />
          <TextField label="Password or access token" type="password" placeholder="unchanged" {...field("password")} />
        </>
      )}
      {byHttp && !secretName && (
        <p class="soft small">It has no login. <code>rookery sync set</code> adds one.</p>
      )}
      {moves && status?.current && (
        <Note tone="warn">What is there becomes the next revision. Objects that it lacks leave the source, as with any commit.</Note>
      )}
    </Dialog>
  );
}
