// The parts of the form for an image.

import { Plus, X } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useId, useState } from "preact/hooks";
import * as kinds from "../../api/kinds";
import { user } from "../../api/session";
import { useList } from "../../api/watch";
import { byText } from "../../model/format";
import { imageError, withoutPull } from "../../model/images";
import { lineError } from "../../model/words";
import { Button } from "../../ui/button";
import { CheckField, SelectField, TextField } from "../../ui/form";
import { Note } from "../../ui/notes";
import { hostOf, noPort, portError, reachOf, type Port } from "./ports";
import { Section } from "./section";
import type { Target } from "./target";
import { noVolume, registryOf, volumeError, volumesOf, type Wish } from "./wish";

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

interface Row<T> {
  row: T;
  change: (part: Partial<T>) => void;
}

interface RowsProps<T> {
  noun: string;
  blank: T;
  value: T[];
  onValue: (rows: T[]) => void;
  children: (row: Row<T>) => ComponentChildren;
}

/** Groups of the same fields. There is always one. */
function Rows<T>({ noun, blank, value: all, onValue, children }: RowsProps<T>) {
  return (
    <>
      {all.map((row, i) => (
        <div key={i} class="deploy-fields" role="group" aria-label={`${noun} ${i + 1}`}>
          {all.length > 1 && (
            <div class="deploy-row-title row">
              <h3>{noun} {i + 1}</h3>
              <Button look="quiet" small icon={X} label={`Remove ${noun.toLowerCase()} ${i + 1}`}
                onClick={() => { onValue(all.toSpliced(i, 1)); }} />
            </div>
          )}
          {children({ row, change: (part) => { onValue(all.with(i, { ...row, ...part })); } })}
        </div>
      ))}
      <div class="row"><Button small icon={Plus} onClick={() => { onValue([...all, blank]); }}>Add a {noun.toLowerCase()}</Button></div>
    </>
  );
}

export function Network(fields: Fields) {
  const { ports } = fields.wish;
  return (
    <Section title="Network" about="It gets requests once its first TCP port answers.">
      <Rows noun="Port" blank={noPort} value={ports} onValue={fields.set("ports")}>
        {({ row, change }) => (
          <>
            <TextField label="Port" {...port} placeholder="none" value={row.port} onValue={(to) => { change({ port: to }); }}
              error={portError(row, ports)} hint="The one that the container listens on." />
            {row.port !== "" && <Reach {...fields} row={row} change={change} />}
          </>
        )}
      </Rows>
    </Section>
  );
}

function Reach({ wish, target, row, change }: Fields & Row<Port>) {
  const rival = useRival(hostOf(row), target), reach = reachOf(row);
  const published = target.rights.admin ? [["published", "At a port of your choice"] as const] : [];
  const host = row.protocol === "TCP" ? [["host", "At a host name"] as const] : [];
  return (
    <>
      <SelectField<Port["protocol"]> label="Protocol" value={row.protocol} options={reach === "host" ? ["TCP"] : ["TCP", "UDP"]}
        onValue={(protocol) => { change({ protocol }); }} />
      <SelectField label="Reached" value={reach} onValue={(to) => { change({ reach: to }); }} hint={reachHints[reach]}
        options={[["nodePort", "At a port of every machine"], ...published, ...host, ["cluster", "Only in the cluster"]]} />
      {reach === "published" && (
        <TextField label="Port of the machines" {...port} placeholder={row.port} value={row.publishedPort}
          onValue={(publishedPort) => { change({ publishedPort }); }} />
      )}
      {reach === "host" && (
        <>
          <TextField label="Host name" required placeholder={`${wish.name || "app"}.home.arpa`} value={row.host}
            onValue={(text) => { change({ host: text.replace(/^\s*https?:\/\//, "").replace(/([^:/])\/\s*$/, "$1") }); }}
            hint={rival ? <span class="warn toned">{rival}</span> : "Point it at the machines in your DNS."} />
          <SelectField label="Certificate" value={row.tls} onValue={(tls) => { change({ tls }); }}
            hint={row.tls === "acme" && "It needs the setting ingress-acme, and a public name."}
            options={[["lan", "From the LAN's CA"], ["acme", "By ACME (Let's Encrypt)"], ["none", "None: plain HTTP"]]} />
        </>
      )}
    </>
  );
}

/** `kept`: those whose claims the namespace has already, as from an application of that name that was deleted. */
export function Data({ wish, set, kept }: Fields & { kept: ReturnType<typeof volumesOf> }) {
  return (
    <Section title="Volumes" about="What it writes elsewhere is lost at a restart.">
      <Rows noun="Volume" blank={noVolume} value={wish.volumes} onValue={set("volumes")}>
        {({ row, change }) => (
          <>
            <TextField label="Directory to keep" mono placeholder="none, or such as /data" pattern="/.+" value={row.path}
              onValue={(path) => { change({ path }); }} error={volumeError(row, wish.volumes)} />
            {row.path !== "" && !kept.some(({ path }) => path === row.path) && (
              <TextField label="Size in GiB" required type="number" min={1} value={row.gibibytes} hint="It can grow later."
                onValue={(gibibytes) => { change({ gibibytes }); }} />
            )}
          </>
        )}
      </Rows>
      {kept.map(({ claimName, path }) => (
        <Note key={claimName} tone="warn">The volume {claimName} exists. The application gets it at {path}, with its data.</Note>
      ))}
    </Section>
  );
}

export function Running({ wish, set }: Fields) {
  const one = volumesOf(wish).length > 0;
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
      <CheckField label="Update it when its tag gets a new image" value={wish.follows} onValue={set("follows")}
        hint="The registry is asked once a day. Otherwise it keeps its image until you change the tag." />
    </Section>
  );
}
