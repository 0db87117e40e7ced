// Changes where a Source is fetched from, its login and its variables. The rest is in its YAML.

import { useState } from "preact/hooks";
import { failureOf, merge, post, read } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { Dialog } from "../../ui/dialog";
import { SelectField, TextField } from "../../ui/form";
import { Note } from "../../ui/notes";
import { aboutVariables, checkAddress, valuesOf, withScheme } from "../deploy/repository";
import { Variables } from "../deploy/variables";
import type { Source } from "./model";
import { ask } from "./request";

const refLabels = { branch: "Branch", tag: "Tag", commit: "Whole hash" };

function formOf({ spec: { git, path = "", variables = {} } }: Source) {
  const refKind: keyof typeof refLabels = git?.commit ? "commit" : git?.tag ? "tag" : "branch";
  const rows = Object.entries(variables).map(([name, value]) => ({ name, value, secret: false }));
  return { url: git?.url ?? "", refKind, ref: git?.[refKind] ?? "", path, username: "", password: "", variables: rows };
}

type Form = ReturnType<typeof formOf>;

/** A merge patch of the spec with only what the user has changed, so that the changes of others stay. */
function changeOf(was: Form, { url, refKind, ref, path }: Form) {
  const refs = { branch: null, tag: null, commit: null, [refKind]: ref.trim() || null };
  const git = { ...(url !== was.url && { url: withScheme(url) }), ...((refKind !== was.refKind || ref !== was.ref) && refs) };
  return {
    ...(Object.keys(git).length > 0 && { git }),
    ...(path !== was.path && { path: path.trim().replace(/^\/+/, "") || null }),
  };
}

/** Likewise, of the variables that are not secret. */
function changedVariables(was: Form, form: Form) {
  const before = valuesOf(was.variables, false), after = valuesOf(form.variables, false);
  const names = Object.keys({ ...before, ...after }).filter((name) => before[name] !== after[name]);
  return names.length > 0 ? Object.fromEntries(names.map((name) => [name, after[name] ?? null])) : undefined;
}

const managedBy = "app.kubernetes.io/managed-by", manager = "rookery-sync";

/** Adds values to a Secret. A new one has the label by which it is removed with the Source. */
async function store(namespace: string, name: string, inUse: boolean, stringData: object) {
  const path = kinds.pathOf(kinds.secrets, namespace, name);
  try {
    if (!inUse && (await read<kinds.Stored>(path)).metadata.labels?.[managedBy] !== manager) {
      throw new Error(`The Secret ${name} exists, and was not made for this source: delete it, or name it in the source's YAML.`);
    }
    await merge(path, { stringData });
  } catch (thrown) {
    if (failureOf(thrown).code !== 404) throw thrown;
    await post(kinds.pathOf(kinds.secrets, namespace), { metadata: { name, labels: { [managedBy]: manager } }, stringData });
  }
}

/** For a Source of a Git repository. */
export function EditDialog({ source, onClose }: { source: Source; onClose: () => void }) {
  const { metadata: { namespace = "", name }, spec: { secretName, variablesFrom = [] }, status } = source;
  const [was] = useState(() => formOf(source)), [form, setForm] = useState(was);
  const field = <K extends keyof Form>(key: K) => ({
    value: form[key], onValue: (value: Form[K]) => { setForm((before) => ({ ...before, [key]: value })); },
  });
  const { may } = useRights(namespace), byHttp = /^https?:/.test(withScheme(form.url));
  const loginName = secretName ?? `source-${name}`, variablesName = `source-${name}.variables`;
  const login = byHttp && may("patch", kinds.secrets, { name: loginName });
  const hasSecrets = variablesFrom.some((from) => from.secret === variablesName);
  const spec = changeOf(was, form), moves = Object.keys(spec).length > 0;
  const stringData = { username: form.username.trim() || undefined, password: form.password.trim() || undefined };
  const renews = login && !!(stringData.username ?? stringData.password);
  const run = async () => {
    if (form.url !== was.url) checkAddress(form.url);
    const secrets = valuesOf(form.variables, true), hides = Object.keys(secrets).length > 0;
    if (renews) await store(namespace, loginName, !!secretName, stringData);
    if (hides) await store(namespace, variablesName, hasSecrets, secrets);
    await ask(namespace, name, {}, {
      ...spec, variables: changedVariables(was, form), ...(renews && { secretName: loginName }),
      ...(hides && !hasSecrets && { variablesFrom: [...variablesFrom, { secret: variablesName }] }),
    });
  };
  const disabled = !moves && !renews && form.variables === was.variables, placeholder = secretName ? "unchanged" : "none";
  return (
    <Dialog title={`Edit ${name}`} onClose={onClose} action={{ label: "Save and sync", run, disabled }}>
      <TextField label="Address" required mono {...field("url")}
        hint={secretName && form.url !== was.url && "The stored login is sent to this address."} />
      <SelectField label="Follow" options={[["branch", "A branch"], ["tag", "A tag"], ["commit", "One commit"]]} {...field("refKind")} />
      <TextField label={refLabels[form.refKind]} mono required={form.refKind !== "branch"} {...field("ref")}
        placeholder={form.refKind === "branch" ? "the default branch" : ""} />
      <TextField label="Directory or file" mono placeholder="the top of the repository" {...field("path")} />
      {login && (
        <>
          <TextField label="User name" placeholder={placeholder} {...field("username")} />
          <TextField label="Password or access token" type="password" placeholder={placeholder} {...field("password")} />
        </>
      )}
      <p class="soft small">
        <strong>Variables.</strong> {aboutVariables}
        {hasSecrets && ` The secret ones are in the Secret ${variablesName}. To change one, add it again as secret.`}
      </p>
      <Variables secrets={may("patch", kinds.secrets, { name: variablesName })} {...field("variables")} />
      {moves && status?.current && (
        <Note tone="warn">What is there becomes the next revision. Objects that it lacks leave the source, as with any commit.</Note>
      )}
    </Dialog>
  );
}
