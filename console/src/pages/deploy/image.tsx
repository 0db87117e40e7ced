// Makes an application of an image.

import { ArrowRight } from "lucide-preact";
import { useId, useState } from "preact/hooks";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useList } from "../../api/watch";
import { Review } from "../../editor/review";
import { go } from "../../frame/place";
import { byText } from "../../model/format";
import { Button } from "../../ui/button";
import { Form, SelectField, TextField } from "../../ui/form";
import { Card } from "../../ui/page";
import { toast } from "../../ui/toast";
import { nameError, nameOfImage } from "./names";
import { Section, useHold } from "./section";
import { checkTarget, namespaceObjects, reveal, TargetField, useTarget, type Target } from "./target";
import { Variables } from "./variables";
import { blank, objectsOf, variableError, words, type Wish } from "./wish";

interface Fields {
  wish: Wish;
  set: <K extends keyof Wish>(key: K) => (value: Wish[K]) => void;
  target: Target;
}

export function FromImage() {
  const [form, setForm] = useState(blank);
  const [typed, setTyped] = useState<string>();
  const [reviewed, setReviewed] = useState<{ objects: object[]; namespace: string }>();
  const wish = { ...form, name: typed ?? nameOfImage(form.image) };
  const target = useTarget(wish.name);
  const set: Fields["set"] = (key) => (value) => { setForm((was) => ({ ...was, [key]: value })); };
  useHold(form.image !== "");

  if (reviewed) {
    const open = () => {
      toast(`${wish.name} is deployed.`);
      reveal(reviewed.namespace);
      go(url`#/app/${reviewed.namespace}/Deployment/${wish.name}`);
    };
    return <Review manifest={reviewed.objects} namespace={reviewed.namespace} action="Deploy" createOnly onBack={() => { setReviewed(undefined); }} onApplied={open} />;
  }
  const review = () => {
    checkTarget(target);
    if (nameError(wish.name) || !words(wish.args) || wish.variables.some((v) => variableError(v, wish.variables))) {
      throw new Error("Correct the marked fields first.");
    }
    setReviewed({ objects: [...namespaceObjects(target), ...objectsOf(wish, target.name)], namespace: target.name });
  };
  const fields = { wish, set, target };
  return (
    <div class="deploy-form">
      <Form onSubmit={review} buttons={<div class="row end"><Button submit look="primary" icon={ArrowRight}>Review</Button></div>}>
        <Card flush>
          <Section title="Application">
            <ImageField {...fields} />
            <div class="deploy-fields">
              <TextField label="Name" required value={wish.name} onValue={setTyped} error={nameError(wish.name)} />
              <TargetField target={target} />
            </div>
          </Section>
          <Network {...fields} />
          <Section title="Variables" about="Secret ones are kept in a Secret, and not shown with the application.">
            <Variables secrets value={wish.variables} onValue={set("variables")} />
          </Section>
          <Data {...fields} />
          <Running {...fields} />
        </Card>
      </Form>
    </div>
  );
}

/** It suggests the images that the machines have, to those who may know. */
function ImageField({ wish, set, target }: Fields) {
  const id = useId();
  const nodes = useList(kinds.nodes, target.rights.admin ? "" : null).value ?? [];
  const names = nodes.flatMap((node) => node.status?.images ?? []).flatMap((image) => image.names ?? []);
  return (
    <>
      <TextField label="Image" required mono placeholder="nginx:1.27" list={id} value={wish.image} onValue={set("image")}
        hint="Without a registry's name, it comes from Docker Hub." />
      <datalist id={id}>
        {[...new Set(names)].filter((name) => !name.includes("@")).sort(byText).map((name) => <option key={name} value={name} />)}
      </datalist>
    </>
  );
}

const port = { type: "number", min: 1, max: 65535 } as const;

const reachHints = {
  cluster: "Other applications find it by its name.",
  nodePort: "Rookery picks a free one, from 30000 up.",
  published: "As -p does in Docker, but on every machine.",
  host: "For HTTP, at the ports 80 and 443 of every machine.",
};

function Network({ wish, set, target }: Fields) {
  const published = target.rights.admin ? [["published", "At a port of your choice"] as const] : [];
  return (
    <Section title="Network" about="It gets requests once its port answers.">
      <div class="deploy-fields">
        <TextField label="Port" {...port} placeholder="none" value={wish.port} onValue={set("port")} hint="The TCP port that the container listens on." />
        {wish.port !== "" && (
          <SelectField label="Reached" value={wish.reach} onValue={set("reach")} hint={reachHints[wish.reach]} options={[
            ["nodePort", "At a port of every machine"], ...published, ["host", "At a host name"], ["cluster", "Only in the cluster"],
          ]} />
        )}
        {wish.port !== "" && wish.reach === "published" && (
          <TextField label="Port of the machines" {...port} placeholder={wish.port} value={wish.publishedPort} onValue={set("publishedPort")} />
        )}
        {wish.port !== "" && wish.reach === "host" && (
          <>
            <TextField label="Host name" required placeholder={`${wish.name || "app"}.home.arpa`} value={wish.host} onValue={set("host")}
              hint="Point it at the machines in your DNS." />
            <SelectField label="Certificate" value={wish.tls} onValue={set("tls")}
              hint={wish.tls === "acme" && "It needs the setting ingress-acme, and a public name."}
              options={[["lan", "From the LAN's CA"], ["acme", "By ACME (Let's Encrypt)"], ["none", "None: plain HTTP"]]} />
          </>
        )}
      </div>
    </Section>
  );
}

function Data({ wish, set }: Fields) {
  return (
    <Section title="Volume" about="What it writes elsewhere is lost at a restart.">
      <div class="deploy-fields">
        <TextField label="Directory to keep" mono placeholder="none, or such as /data" pattern="/.+" value={wish.path} onValue={set("path")}
          error={wish.path !== "" && !wish.path.startsWith("/") && "It begins with /."} />
        {wish.path !== "" && (
          <TextField label="Size in GiB" required type="number" min={1} value={wish.gibibytes} onValue={set("gibibytes")} hint="It can grow later." />
        )}
      </div>
    </Section>
  );
}

function Running({ wish, set }: Fields) {
  const one = wish.path !== "";
  return (
    <Section title="Running">
      <div class="deploy-fields">
        <TextField label="Replicas" required type="number" min={1} disabled={one} value={one ? "1" : wish.replicas} onValue={set("replicas")}
          hint={one && "With a volume, one runs at a time."} />
        <TextField label="Memory limit in MiB" type="number" min={8} placeholder="none" value={wish.mebibytes} onValue={set("mebibytes")} />
      </div>
      <TextField label="Arguments" mono placeholder="those of the image" value={wish.args} onValue={set("args")}
        error={!words(wish.args) && "A quote is not closed."} hint="What follows the image in docker run." />
    </Section>
  );
}
