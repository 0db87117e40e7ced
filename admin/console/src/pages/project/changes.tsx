// What an edit changes in the files, and in the cluster.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import * as kinds from "../../api/kinds";
import { Diff } from "../../editor/diff";
import { comparable } from "../../editor/shown";
import { groupBy } from "../../model/format";
import { Badge } from "../../ui/marks";
import { Empty } from "../../ui/notes";
import { Card } from "../../ui/page";
import { isPrivate, toSend, type Files } from "./files";
import type { Change } from "./work";
import "./project.css";

const fates = { New: "good", Changed: "busy", Deleted: "bad" } as const;

const fateOf = (before: unknown, after: unknown) => (before === undefined ? "New" : after === undefined ? "Deleted" : "Changed");

interface RowProps {
  fate: keyof typeof fates;
  name: string;
  kind?: string;
  open: boolean;
  /** It is drawn only when the row is open. */
  children: () => ComponentChildren;
}

export function ChangeRow({ fate, name, kind, open: atFirst, children }: RowProps) {
  const [open, setOpen] = useState(atFirst);
  return (
    <details class="project-change" open={open} onToggle={(event) => { setOpen(event.currentTarget.open); }}>
      <summary><strong>{name}</strong> <span>{kind}</span> <Badge tone={fates[fate]}>{fate}</Badge></summary>
      {open && children()}
    </details>
  );
}

export function FileChanges({ before, after }: { before: Files; after: Files }) {
  const textsOf = (files: Files) => new Map(toSend(files).files.map((file) => [file.name, file.text]));
  const was = textsOf(before), is = textsOf(after);
  const names = [...new Set([...is.keys(), ...was.keys()])].filter((name) => was.get(name) !== is.get(name));
  if (names.length === 0) return null;
  return (
    <Card title="In the files" flush>
      {names.map((name) => (
        <ChangeRow key={name} name={name} fate={fateOf(was.get(name), is.get(name))} open={!isPrivate(after, name)}>
          {() => <Diff label={`Difference of ${name}`} before={was.get(name) ?? ""} after={is.get(name) ?? ""} />}
        </ChangeRow>
      ))}
    </Card>
  );
}

const objectOf = ({ before, after }: Change) => after ?? before;

const isService = (change: Change) => Object.hasOwn(kinds.workloads, objectOf(change)?.kind ?? "");

/** The workloads that stay, and change. */
export const changedServices = (changes: Change[]) =>
  changes.filter(isService).flatMap(({ before, after }) => (before && after ? after.metadata.name : []));

/** The workloads that go, and do not come back as another kind. */
export const removedServices = (changes: Change[]) => changes.filter(isService).flatMap(({ before, after }) =>
  (!after && before && !changes.some((other) => isService(other) && other.after?.metadata.name === before.metadata.name)
    ? before.metadata.name
    : []));

/** What the other kinds of objects are to a project. */
const parts: Partial<Record<string, string>> = {
  Namespace: "project", PersistentVolumeClaim: "volume", Service: "address", Ingress: "host name", NetworkPolicy: "network",
  ConfigMap: "configuration", Secret: "secret",
};

/** `unexplained`: the files are the same, so the objects are all there is to read. */
export function ObjectChanges({ changes, unexplained }: { changes: Change[]; unexplained: boolean }) {
  const counts = [...groupBy(changes, (c) => fateOf(c.before, c.after))].map(([fate, all]) => `${all.length} ${fate?.toLowerCase() ?? ""}`);
  return (
    <Card title="In the cluster" flush actions={<span class="soft">{counts.join(", ")}</span>}>
      {changes.length === 0 && <Empty title="No object changes">The cluster runs what the files say. Applying stores them.</Empty>}
      {changes.toSorted((a, b) => Number(isService(b)) - Number(isService(a))).map((change) => {
        const { before, after } = change, { kind = "", metadata } = objectOf(change) ?? {}, name = metadata?.name ?? "";
        return (
          <ChangeRow key={`${kind} ${name}`} name={name} kind={isService(change) ? "service" : parts[kind] ?? kind}
            fate={fateOf(before, after)} open={unexplained && !!before && !!after}>
            {() => <Diff label={`Difference of ${kind} ${name}`} {...comparable(before ?? null, after ?? null)} />}
          </ChangeRow>
        );
      })}
    </Card>
  );
}
