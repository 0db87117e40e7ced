// Adds a Source for a Git repository, as `rookery sync add` does.

import { ArrowRight } from "lucide-preact";
import { useState } from "preact/hooks";
import { post, url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { useHold } from "../../frame/place";
import { Button } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Form, LinesField, Segments, SelectField, TextField } from "../../ui/form";
import { Command } from "../../ui/marks";
import { Note } from "../../ui/notes";
import { Card } from "../../ui/page";
import { GitReview, type Reviewed } from "./git-review";
import { nameError, nameOfRepository } from "./names";
import {
  aboutVariables, blank, checkAddress, isSSH, requestOf, site, unpacked, type Answer, type Keys, type Repository,
} from "./repository";
import { Section } from "./section";
import { checkTarget, TargetField, useTarget } from "./target";
import { Variables } from "./variables";

const rbac = (resource: string) => ({ group: "rbac.authorization.k8s.io", resource });

interface Fields {
  form: Repository;
  set: <K extends keyof Repository>(key: K) => (value: Repository[K]) => void;
}

export function FromGit() {
  const [form, setForm] = useState(blank);
  const [typed, setTyped] = useState<string>();
  const [scope, setScope] = useState<"namespace" | "site">("namespace");
  const [reviewed, setReviewed] = useState<Reviewed>();
  const [made, setMade] = useState<{ server: string; keys: Keys }>();
  const server = /^(ssh:\/\/[^/]*|[^:]*)/.exec(form.address.trim())?.[0] ?? "", keys = made?.server === server ? made.keys : {};
  const name = typed ?? nameOfRepository(unpacked(form).address);
  const target = useTarget(name, "new");
  const maySite = useRights("").may("create", rbac("clusterrolebindings"));
  const set: Fields["set"] = (key) => (value) => { setForm((was) => ({ ...was, [key]: value })); };
  useHold(form.address !== "");

  const review = async (shown = keys) => {
    if (scope === "namespace") checkTarget(target);
    checkAddress(form.address);
    const asked = scope === "site" ? site : target.name, request = requestOf(unpacked(form), name, shown);
    const { hostKey, deployKey, identity, review: proposal, findings } = await post<Answer>(
      url`/rookery/v1/namespaces/${asked}/sources`, { ...request, dryRun: true, keepNamespace: target.fixed });
    if (hostKey) askForTrust(hostKey.fingerprints, () => review({ known_hosts: hostKey.knownHosts }));
    else if (proposal) setReviewed({ asked, request, proposal, findings });
    else setMade({ server, keys: { ...shown, identity, "identity.pub": deployKey } });
  };

  if (reviewed) return <GitReview {...reviewed} onBack={() => { setReviewed(undefined); }} />;
  const buttons = <div class="row end"><Button submit look="primary" icon={ArrowRight}>Review</Button></div>;
  return (
    <div class="deploy-form">
      <Form onSubmit={() => review()} buttons={buttons}>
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
              {scope === "namespace" && <TargetField target={target} hint="It gets the role admin there. Review says if it needs more." />}
              <TextField label="Name of the Source" required value={name} onValue={setTyped} error={nameError(name)} />
              {scope === "namespace" && target.rights.known && !target.rights.may("create", rbac("rolebindings")) && (
                <TextField label="ServiceAccount" required value={form.account} onValue={set("account")}
                  hint="You may not give out a role, so it applies with this account's rights." />
              )}
            </div>
          </Section>
          <Section title="Variables" about={aboutVariables}>
            <Variables secrets value={form.variables} onValue={set("variables")} />
          </Section>
        </Card>
        {target.rights.known && scope === "namespace" && !target.rights.may("create", kinds.sources) && (
          <Note tone="warn">Your role in {target.name} does not allow Sources.</Note>
        )}
        {keys["identity.pub"] && (
          <Card title="The deploy key">
            <p role="status">Give this key read access at the Git server, and then press Review. Keep this page open meanwhile.</p>
            <Command text={keys["identity.pub"]} />
          </Card>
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
    <Section title="Login" about="Only for a private repository or server. It is kept in a Secret.">
      <div class="deploy-fields">
        <TextField label="User name" value={form.username} onValue={set("username")} />
        <TextField label="Password or access token" type="password" required={form.username !== ""} value={form.password}
          onValue={set("password")} />
      </div>
      <LinesField label="Certificate of the server's CA" placeholder="only if it is your own: -----BEGIN CERTIFICATE-----"
        value={form.ca} onValue={set("ca")} />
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
