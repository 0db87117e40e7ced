// The images on the machines, as `rookery image list` has them: #/images.

import { Package, Upload } from "lucide-preact";
import { useState } from "preact/hooks";
import * as kinds from "../../api/kinds";
import { usePoll } from "../../api/poll";
import { bytes, moment } from "../../model/format";
import { described, tagOf, titleOf, usersOf, type Image, type Row, type Use } from "../../model/imagelist";
import { linkTo } from "../../model/links";
import { Button } from "../../ui/button";
import { Await, Empty, Note, Prose } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Filter, matches, Name, Table, type Column } from "../../ui/table";
import { LoadDialog } from "./load";
import "./images.css";

interface ImageList {
  images: Image[];
  silent?: Record<string, string>;
  newer?: (Use & { waits?: string })[];
}

const columns: Column<Row>[] = [
  {
    title: "Image", sort: titleOf,
    cell: (image) => <div class="images-wrap"><Name sub={image.detail}>{titleOf(image)}</Name></div>,
  },
  { title: "Built", sort: ({ built }) => built, cell: ({ built }) => (built > 0 ? moment(built) : "–") },
  { title: "Size", numeric: true, sort: ({ size }) => size, cell: ({ id, size }) => (id ? bytes(size) : "–") },
  {
    title: "On", cell: ({ peers, missing = {} }) => (
      <div class="images-wrap">
        {peers?.join(", ")}
        {Object.entries(missing).map(([peer, why]) => <p key={peer} class="warn toned small">Not on {peer}: <Prose text={why} /></p>)}
      </div>
    ),
  },
  {
    title: "Used by", sort: (image) => usersOf(image).join(),
    cell: (image) => (image.uses
      ? usersOf(image).map((one) => <p key={one}><User workload={one} />{image.later.includes(one) && " may get it at its next start"}</p>)
      : <span class="soft">{titleOf(image).startsWith("localhost/podman-pause:") ? "Podman, for some pods" : "Nothing"}</span>),
  },
];

export function Images() {
  const live = usePoll<ImageList>("/rookery/v1/images", 30); // each request asks every machine's Podman
  const [filter, setFilter] = useState("");
  const [loading, setLoading] = useState(false);
  const { silent = {}, newer } = live.value ?? {};
  const wanted = (image: Image) => matches(filter, titleOf(image), ...usersOf(image), ...image.peers ?? []);
  return (
    <>
      <PageHeader title="Images" actions={live.value && <Button icon={Upload} onClick={() => { setLoading(true); }}>Load an archive</Button>}>
        Unused images are removed when a disk fills up. Loaded ones stay.
      </PageHeader>
      {Object.entries(silent).map(([peer, why]) => <Note key={peer} tone="warn">The images of {peer} are not shown: {why}</Note>)}
      {newer && <Newer all={newer} />}
      <div class="row"><Filter label="Image, machine or application" value={filter} onValue={setFilter} /></div>
      <Card flush>
        <Await live={live}>
          {({ images }) => (
            <Table label="Images" columns={columns} rows={described(images).filter(wanted)} rowKey={(image) => image.id ?? image.uses?.[0]?.ref ?? ""}
              empty={<Empty icon={Package} title={filter ? "No image matches" : "No images"} />} />
          )}
        </Await>
      </Card>
      {loading && <LoadDialog onClose={() => { setLoading(false); }} />}
    </>
  );
}

function Newer({ all }: { all: NonNullable<ImageList["newer"]> }) {
  return (
    <Card title="Newer images">
      <ul class="plain stack tight images-wrap">
        {all.map((one, i) => (
          <li key={i}>
            <strong>{tagOf(one)}</strong><p><User workload={one.workload} /></p>
            {one.waits && <p class="soft small"><Prose text={one.waits} /></p>}
          </li>
        ))}
      </ul>
      <p class="soft small">
        A Compose project without a Source takes them with Pull and update. Any application follows its tags with the
        annotation <code>rookery.io/image-updates: always</code>.
      </p>
    </Card>
  );
}

function User({ workload }: { workload: string }) {
  const [namespace = "", lower = "", name = ""] = workload.split("/");
  const kind = Object.keys(kinds.workloads).find((one) => one.toLowerCase() === lower);
  return kind ? <a class="images-wrap" href={linkTo({ kind, namespace, name })}>{namespace}/{name}</a> : <>{workload}</>;
}
