// The files in which kept data differs from its volumes: #/kept/ID. The types follow those of volume/files/fileops.

import { ArchiveRestore, Download, FileText, RotateCcw, Trash2 } from "lucide-preact";
import { useState } from "preact/hooks";
import { failureOf, read } from "../../api/client";
import { useFresh } from "../../api/poll";
import type { PageProps } from "../../frame/routes";
import { bytes, moment, printable } from "../../model/format";
import { Button, ButtonLink } from "../../ui/button";
import { Await, Empty, Note, Prose } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { useKept } from "./api";
import { downloadFile, keptPrefix, pageOf, routeOf, type Entry, type FilePath } from "./files-api";
import { Unasked } from "./kept";
import { asOf, discardKept, nameOf } from "./kept-dialogs";
import { split } from "./model";
import type { Kept } from "./types";
import { restoreVersion } from "./versions";

/** In the order of their importance. */
const states = [
  { state: "only-kept", title: "Only in the kept data", about: "The volume lacks these, or they were deleted there since." },
  { state: "newer", title: "Newer in the kept data", about: "The volume has an earlier version." },
  { state: "unlike", title: "Different", about: "These differ in kind, or have one time and another size, owner or mode." },
  { state: "older", title: "Older in the kept data", about: "The volume has changed these since. They may have lost writes too." },
  { state: "only-live", title: "Only in the volume", about: "They stay as they are." },
] as const;

type State = (typeof states)[number]["state"];

type Side = Pick<Entry, "kind" | "size" | "modified"> & { files: number };

interface Change {
  path: string;
  state: State;
  kept?: Side;
  live?: Side;
}

/** Of one claim. With an error, it has no items. */
interface Difference {
  kept: Kept;
  items: Change[];
  counts: Partial<Record<State, number>>;
  error?: string;
}

function pathIn(kept: Kept, path: string): FilePath {
  const [namespace, claim] = split(kept.claim);
  return { namespace, claim, snapshot: keptPrefix + kept.id, path };
}

const compare = (kept: Kept, signal: AbortSignal): Promise<Difference> =>
  read<Omit<Difference, "kept">>(`${routeOf(pathIn(kept, ""))}&op=diff`, { signal }).then(
    (answer) => ({ ...answer, kept }),
    (thrown: unknown) => ({ kept, items: [], counts: {}, error: failureOf(thrown).message }),
  );

const above: [string, string][] = [["Volumes", "#/volumes"], ["Kept data", "#/volumes/deleted"]];

export function KeptFiles({ parts: [id] }: PageProps) {
  return (
    <Await live={useKept("")}>
      {({ items, unasked }) => {
        const group = (items ?? []).filter((k) => k.id === id), [first] = group;
        return first ? <Comparison first={first} group={group} /> : (
          <>
            <PageHeader title="Kept files" above={above} />
            <Unasked unasked={unasked} />
            <Empty icon={ArchiveRestore} title="This data is not kept">It was discarded or restored, or its peer is away.</Empty>
          </>
        );
      }}
    </Await>
  );
}

function Comparison({ first, group }: { first: Kept; group: Kept[] }) {
  // Not polled: each answer walks both trees.
  const live = useFresh(`diff ${group.map((k) => k.name).join()}`, (signal) => Promise.all(group.map((k) => compare(k, signal))));
  const discard = () => { discardKept(first, group, live.value && lossOf(live.value)); };
  return (
    <>
      <PageHeader title="Kept files" above={above} actions={<Button icon={Trash2} onClick={discard}>Discard all</Button>}>
        How the data of {moment(asOf(first))}, which is kept on {first.peers.join(" and ")}, differs from what is there now.
      </PageHeader>
      <Await live={live}>
        {(all) => (
          <>
            {all.map(({ kept, error }) => error &&
              <Note key={kept.name} tone="bad" title={`${nameOf(kept)} cannot be compared`}><Prose text={error} /></Note>)}
            {all.every((d) => !d.error && d.items.length === 0) && <Empty icon={ArchiveRestore} title="No file differs" />}
            {states.flatMap((s) => all.map((d) => <Changes key={s.state + d.kept.name} {...s} of={d} />))}
          </>
        )}
      </Await>
    </>
  );
}

/** What discarding loses; undefined if that is not known. */
function lossOf(all: Difference[]): string | undefined {
  if (all.some((d) => d.error)) return undefined;
  const counted = states.map(({ state, title }) => ({ state, title, n: all.reduce((sum, d) => sum + (d.counts[state] ?? 0), 0) }));
  const lost = counted.filter(({ state, n }) => n > 0 && state !== "only-live");
  return lost.map(({ title, n }) => `${title}: ${String(n)}.`).join(" ") || "The volumes have all of its files.";
}

const page = 20;

function Changes({ state, title, about, of }: { state: State; title: string; about: string; of: Difference }) {
  const [limit, setLimit] = useState(page);
  const items = of.items.filter((c) => c.state === state), more = (of.counts[state] ?? 0) - Math.min(limit, items.length);
  if (items.length === 0) return null;
  return (
    <Card title={`${title}: ${nameOf(of.kept)}`}>
      <p class="soft">{about}</p>
      <ul class="file-versions">{items.slice(0, limit).map((c) => <Row key={c.path} change={c} of={of.kept} />)}</ul>
      {limit < items.length
        ? <Button onClick={() => { setLimit(limit * 5); }}>Show more ({more})</Button>
        : more > 0 && <p class="soft">And {more} older ones: <code>rookery volumes diff {of.kept.id} DIRECTORY</code> lists a part.</p>}
    </Card>
  );
}

const described = ({ kind, files, size, modified }: Side) =>
  `${moment(modified)}, ${bytes(size)}${kind === "directory" ? ` in a folder (files: ${String(files)})` : ""}`;

function Row({ change: { path, kept, live }, of }: { change: Change; of: Kept }) {
  const at = pathIn(of, path), name = printable(path);
  const takeBack = () => { restoreVersion({ ...at, snapshot: "" }, { snapshot: at.snapshot, at: asOf(of) }, live?.kind ?? ""); };
  return (
    <li>
      <div>
        <strong class="backup-name">{name}</strong>
        {kept && <p class="soft small">Kept: {described(kept)}</p>}
        {live && <p class="soft small">Now: {described(live)}</p>}
      </div>
      <div class="row">
        {kept?.kind === "directory" && <ButtonLink small icon={FileText} label={`Files of ${name}`} href={pageOf(at)}>Files</ButtonLink>}
        {kept?.kind === "file" && <Button small icon={Download} label={`Download the kept ${name}`} onClick={() => downloadFile(at)} />}
        {kept && <Button small icon={RotateCcw} label={`Take back ${name}`} onClick={takeBack}>Take back</Button>}
      </div>
    </li>
  );
}
