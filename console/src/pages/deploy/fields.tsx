// The parts of the form for an image.

import { useId, useState } from "preact/hooks";
import * as kinds from "../../api/kinds";
import { user } from "../../api/session";
import { useList } from "../../api/watch";
import { byText } from "../../model/format";
import { imageError, withoutPull } from "../../model/images";
import { lineError } from "../../model/words";
import { CheckField, SelectField, TextField } from "../../ui/form";
import { Note } from "../../ui/notes";
import { Section } from "./section";
import type { Target } from "./target";
import { registryOf, type Wish } from "./wish";

export interface Fields {
  wish: Wish;
  set: <K extends keyof Wish>(key: K) => (value: Wish[K]) => void;
  target: Target;
}

/** It suggests the images that the machines have, to those who may know. */
export function ImageField({ wish, set, target }: Fields) {
  const id = useId();
  const [typing, setTyping] = useState(false); // "nginx:" is on the way to a name
  const nodes = useList(kinds.nodes, target.rights.admin ? "" : null).value ?? [];
  const names = nodes.flatMap((node) => node.status?.images ?? []).flatMap((image) => image.names ?? []);
  return (
    <>
      <TextField label="Image" required mono placeholder="nginx:1.27" list={id} value={wish.image}
        onValue={(text) => { set("image")(withoutPull(text)); }} error={!typing && imageError(wish.image)}
        onFocus={() => { setTyping(true); }} onBlur={() => { setTyping(false); }}
        hint="Without a registry's name, it comes from Docker Hub." />
      <datalist id={id}>
        {[...new Set(names)].filter((name) => !name.includes("@")).sort(byText).map((name) => <option key={name} value={name} />)}
      </datalist>
    </>
  );
}

export function Login({ wish, set }: Fields) {
  const [wanted, setWanted] = useState(wish.username !== "");
  const want = (on: boolean) => {
    setWanted(on);
    if (!on) set("username")("");
  };
  return (
    <>
      <CheckField label="The registry needs a login" value={wanted} onValue={want} />
      {wanted && (
        <div class="deploy-fields">
          <TextField label={`User name at ${registryOf(wish.image)}`} required value={wish.username} onValue={set("username")} />
          <TextField label="Password or token" required type="password" value={wish.password} onValue={set("password")} />
        </div>
      )}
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

/** Says which Ingress has a host name already, among those that the user may list. */
function useRival(host: string, { name, isNew }: Target): string | undefined {
  const within = user.value?.everywhere ? "" : isNew ? null : name;
  const { metadata } = useList(kinds.ingresses, host ? within : null).value
    ?.find(({ spec }) => spec?.rules?.some((rule) => rule.host === host)) ?? {};
  return metadata && `The Ingress ${metadata.namespace ?? ""}/${metadata.name} has this name already, and keeps its requests.`;
}

export function Network({ wish, set, target }: Fields) {
  const rival = useRival(wish.reach === "host" ? wish.host.trim().toLowerCase() : "", target);
  const published = target.rights.admin ? [["published", "At a port of your choice"] as const] : [];
  return (
    <Section title="Network" about="It gets requests once its port answers.">
      <div class="deploy-fields">
        <TextField label="Port" {...port} placeholder="none" value={wish.port} onValue={set("port")}
          hint="The TCP port that the container listens on." />
        {wish.port !== "" && (
          <SelectField label="Reached" value={wish.reach} onValue={set("reach")} hint={reachHints[wish.reach]} options={[
            ["nodePort", "At a port of every machine"], ...published, ["host", "At a host name"], ["cluster", "Only in the cluster"],
          ]} />
        )}
        {wish.port !== "" && wish.reach === "published" && (
          <TextField label="Port of the machines" {...port} placeholder={wish.port} value={wish.publishedPort}
            onValue={set("publishedPort")} />
        )}
        {wish.port !== "" && wish.reach === "host" && (
          <>
            <TextField label="Host name" required placeholder={`${wish.name || "app"}.home.arpa`} value={wish.host}
              onValue={(text) => { set("host")(text.replace(/^\s*https?:\/\//, "").replace(/([^:/])\/\s*$/, "$1")); }}
              hint={rival ? <span class="warn toned">{rival}</span> : "Point it at the machines in your DNS."} />
            <SelectField label="Certificate" value={wish.tls} onValue={set("tls")}
              hint={wish.tls === "acme" && "It needs the setting ingress-acme, and a public name."}
              options={[["lan", "From the LAN's CA"], ["acme", "By ACME (Let's Encrypt)"], ["none", "None: plain HTTP"]]} />
          </>
        )}
      </div>
    </Section>
  );
}

/** `kept`: the namespace has the claim already, as from an application of that name that was deleted. */
export function Data({ wish, set, kept }: Fields & { kept: boolean }) {
  return (
    <Section title="Volume" about="What it writes elsewhere is lost at a restart.">
      <div class="deploy-fields">
        <TextField label="Directory to keep" mono placeholder="none, or such as /data" pattern="/.+" value={wish.path} onValue={set("path")}
          error={wish.path !== "" && !wish.path.startsWith("/") && "It begins with /."} />
        {wish.path !== "" && !kept && (
          <TextField label="Size in GiB" required type="number" min={1} value={wish.gibibytes} onValue={set("gibibytes")}
            hint="It can grow later." />
        )}
      </div>
      {kept && <Note tone="warn">The volume {wish.name}-data exists. The application gets it, with its data.</Note>}
    </Section>
  );
}

export function Running({ wish, set }: Fields) {
  const one = wish.path !== "";
  return (
    <Section title="Running">
      <div class="deploy-fields">
        <TextField label="Replicas" required type="number" min={1} disabled={one} value={one ? "1" : wish.replicas}
          onValue={set("replicas")} hint={one && "With a volume, one runs at a time."} />
        <TextField label="Memory limit in MiB" type="number" min={8} placeholder="none" value={wish.mebibytes}
          onValue={set("mebibytes")} />
      </div>
      <TextField label="Arguments" mono placeholder="those of the image" value={wish.args} onValue={set("args")}
        error={lineError(wish.args)} hint="What follows the image in docker run." />
    </Section>
  );
}
