// Adds a Source for a Git repository, as `rookery sync add` does.

import { GitBranch } from "lucide-preact";
import { useState } from "preact/hooks";
import { post, url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { go, useHold } from "../../frame/place";
import { Button, ButtonLink } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Form, Segments, SelectField, TextField } from "../../ui/form";
import { Command } from "../../ui/marks";
import { Note } from "../../ui/notes";
import { Card } from "../../ui/page";
import { toast } from "../../ui/toast";
import { nameError, nameOfRepository } from "./names";
import { blank, isSSH, requestOf, unpacked, type Added, type Repository } from "./repository";
import { Section } from "./section";
import { checkTarget, reveal, TargetField, useTarget } from "./target";
import { Variables } from "./variables";
import { variableError } from "./wish";

/** The namespace of the Sources that have all rights. */
const site = "kube-system";

const rbac = (resource: string) => ({ group: "rbac.authorization.k8s.io", resource });

interface Fields {
  form: Repository;
  set: <K extends keyof Repository>(key: K) => (value: Repository[K]) => void;
}

export function FromGit() {
  const [form, setForm] = useState(blank);
  const [typed, setTyped] = useState<string>();
  const [scope, setScope] = useState<"namespace" | "site">("namespace");
  const [waiting, setWaiting] = useState<{ key: string; href: string }>();
  const name = typed ?? nameOfRepository(unpacked(form).address);
  const target = useTarget(name);
  const maySite = useRights("").may("create", rbac("clusterrolebindings"));
  const set: Fields["set"] = (key) => (value) => { setForm((was) => ({ ...was, [key]: value })); };
  useHold(form.address !== "" && !waiting);

  const add = async (knownHosts?: string) => {
    if (scope === "namespace") checkTarget(target);
    if (form.variables.some((v) => variableError(v, form.variables))) throw new Error("Correct the variables first.");
    const namespace = scope === "site" ? site : target.name, href = url`#/source/${namespace}/${name}`;
    const request = requestOf(unpacked(form), name, knownHosts);
    const { hostKey, deployKey } = await post<Added>(url`/rookery/v1/namespaces/${namespace}/sources`, request);
    if (hostKey) askForTrust(hostKey.fingerprints, () => add(hostKey.knownHosts));
    else if (deployKey) setWaiting({ key: deployKey, href });
    else {
      toast(`The Source ${name} is added.`);
      reveal(namespace);
      go(href);
    }
  };

  if (waiting) return <DeployKey text={waiting.key} href={waiting.href} />;
  const buttons = <div class="row end"><Button submit look="primary" icon={GitBranch}>Follow the repository</Button></div>;
  return (
    <div class="deploy-form">
      <Form onSubmit={() => add()} buttons={buttons}>
        <Card flush>
          <Origin form={form} set={set} onBlur={() => { setForm(unpacked); }} />
          <Login form={form} set={set} />
          <Section title="Rights" about="Whoever can push to the repository gets them.">
            {maySite && (
              <Segments label="Where it may deploy" value={scope} onValue={setScope}
                options={[["namespace", "One namespace"], ["site", "The whole site"]]} />
            )}
            {scope === "site" && <Note tone="warn">It gets all rights in the cluster, and may make namespaces of its own.</Note>}
            <div class="deploy-fields">
              {scope === "namespace" && <TargetField target={target} hint="It gets the role admin there." />}
              <TextField label="Name of the Source" required value={name} onValue={setTyped} error={nameError(name)} />
              {scope === "namespace" && target.rights.known && !target.rights.may("create", rbac("rolebindings")) && (
                <TextField label="ServiceAccount" required value={form.account} onValue={set("account")}
                  hint="You may not give out a role, so it applies with this account's rights." />
              )}
            </div>
          </Section>
          <Section title="Variables" about="They fill in ${site.NAME} in the files. All who may view the Source see them.">
            <Variables value={form.variables} onValue={set("variables")} />
          </Section>
        </Card>
        {target.rights.known && scope === "namespace" && !target.rights.may("create", kinds.sources) && (
          <Note tone="warn">Your role in {target.name} does not allow Sources.</Note>
        )}
      </Form>
    </div>
  );
}

function Origin({ form, set, onBlur }: Fields & { onBlur: () => void }) {
  return (
    <Section title="Repository" about="With manifests, Kustomize, Helm charts or Compose files. It is asked every minute.">
      <TextField label="Address" required mono placeholder="https://git.example.org/team/site.git" value={form.address}
        onValue={set("address")} onBlur={onBlur} hint="By HTTPS, or by SSH as git@git.example.org:team/site.git." />
      <div class="deploy-fields">
        <SelectField label="Follow" value={form.refKind} onValue={set("refKind")}
          options={[["branch", "A branch"], ["tag", "A tag"], ["commit", "One commit"]]} />
        <TextField label={{ branch: "Branch", tag: "Tag", commit: "Whole hash" }[form.refKind]} mono value={form.ref} onValue={set("ref")}
          required={form.refKind !== "branch"} placeholder={form.refKind === "branch" ? "the default branch" : ""} />
      </div>
      <TextField label="Directory or file" mono placeholder="the top of the repository" value={form.path} onValue={set("path")} />
    </Section>
  );
}

function Login({ form, set }: Fields) {
  if (isSSH(form.address)) {
    return (
      <Section title="Login">
        <p class="soft">Rookery makes a deploy key, and shows it next. You give that key read access at the Git server.</p>
      </Section>
    );
  }
  return (
    <Section title="Login" about="Only for a private repository. It is kept in a Secret.">
      <div class="deploy-fields">
        <TextField label="User name" value={form.username} onValue={set("username")} />
        <TextField label="Password or access token" type="password" required={form.username !== ""} value={form.password}
          onValue={set("password")} />
      </div>
      {form.password !== "" && form.address.trim().startsWith("http://") && (
        <Note tone="warn">By http://, the password travels unencrypted.</Note>
      )}
    </Section>
  );
}

function askForTrust(fingerprints: string[], run: () => Promise<void>) {
  confirmThen({
    title: "Is this the server's key?", action: "Trust it", run,
    body: <><p>Compare it with the one that the Git server's operator publishes.</p><pre>{fingerprints.join("\n")}</pre></>,
  });
}

function DeployKey({ text, href }: { text: string; href: string }) {
  return (
    <Card title="The Source is added, and needs its key" class="deploy-form">
      <p>Give this deploy key read access at the Git server. The Source then fetches by itself.</p>
      <Command text={text} />
      <div class="row end"><ButtonLink look="primary" href={href}>Open the Source</ButtonLink></div>
    </Card>
  );
}
