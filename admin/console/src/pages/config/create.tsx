// The form for a new ConfigMap or Secret.

import { useState } from "preact/hooks";
import { pathOf } from "../../api/kinds";
import { user } from "../../api/session";
import { write } from "../../editor/requests";
import { go, namespace as chosen, useHold } from "../../frame/place";
import { linkTo } from "../../model/links";
import { Button, ButtonLink } from "../../ui/button";
import { Form, Segments, SelectField, TextField } from "../../ui/form";
import { Card, PageHeader } from "../../ui/page";
import { toast } from "../../ui/toast";
import { registryLogin, valuesOf, type ConfigKind } from "./entries";
import { checked, fieldsOf, KeyFields } from "./keys";
import { kindsByName } from "./one";

const types = [
  ["Opaque", "Any keys"], ["kubernetes.io/dockerconfigjson", "Registry login"],
  ["kubernetes.io/tls", "TLS certificate"],
] as const;

const blank = (...keys: string[]) => fieldsOf(keys.map((key) => ({ key, value: "" })), () => true);

export function NewConfig({ kind }: { kind: ConfigKind }) {
  const namespaces = user.value?.namespaces ?? [];
  const [namespace, setNamespace] = useState(chosen.peek() || (namespaces.includes("default") ? "default" : namespaces[0] ?? ""));
  const [name, setName] = useState("");
  const [type, setType] = useState<(typeof types)[number][0]>("Opaque");
  const [plain, setPlain] = useState(blank("")), [tls, setTls] = useState(blank("tls.crt", "tls.key"));
  const [login, setLogin] = useState({ server: "", username: "", password: "" });
  const dirty = [...plain, ...tls].some(({ value }) => value !== "") || login.password !== "";
  useHold(dirty);
  const [fields, setFields] = type === "kubernetes.io/tls" ? [tls, setTls] : [plain, setPlain];
  const isLogin = type === "kubernetes.io/dockerconfigjson";
  const create = async () => {
    const entries = isLogin
      ? [{ key: ".dockerconfigjson", value: registryLogin(login.server.trim(), login.username, login.password) }]
      : checked(fields);
    const object = {
      apiVersion: "v1", kind, metadata: { name: name.trim() }, type: kind === "Secret" ? type : undefined,
      ...valuesOf(kind, entries),
    };
    const { warnings } = await write("POST", pathOf(kindsByName[kind], namespace), object, "console", false);
    toast([`Created ${kind} ${object.metadata.name}`, ...warnings].join("\n"), warnings.length > 0 ? "warn" : "good");
    go(linkTo({ kind, namespace, name: object.metadata.name }) ?? "#/config");
  };
  const part = (field: keyof typeof login) =>
    ({ value: login[field], onValue: (value: string) => { setLogin({ ...login, [field]: value }); } });
  const buttons = (
    <div class="row end">
      <ButtonLink href="#/config">Cancel</ButtonLink>
      <Button submit look="primary">Create</Button>
    </div>
  );
  return (
    <div class="stack config-form">
      <PageHeader title={`New ${kind}`} above={[["Configuration", "#/config"]]} />
      <Form onSubmit={create} buttons={buttons}>
        <Card>
          <div class="grid">
            <TextField label="Name" required value={name} onValue={setName}
              hint="Lower-case letters, digits, '-' and '.'." />
            <SelectField label="Namespace" value={namespace} onValue={setNamespace} options={namespaces} />
          </div>
          {kind === "Secret" && <Segments label="Type" value={type} onValue={setType} options={types} />}
        </Card>
        {isLogin ? (
          <Card title="Login">
            <TextField label="Registry" required placeholder="ghcr.io" {...part("server")} />
            <div class="grid">
              <TextField label="User" required {...part("username")} />
              <TextField label="Password or token" type="password" required {...part("password")} />
            </div>
          </Card>
        ) : <Card title="Keys" flush><KeyFields fields={fields} onFields={setFields} /></Card>}
      </Form>
    </div>
  );
}
