// One file of a volume, as text. It is saved only over the version that the user has seen.

import { Download, FileText } from "lucide-preact";
import { useEffect, useState } from "preact/hooks";
import { failureOf } from "../../api/client";
import type { Live } from "../../api/live";
import { Editor } from "../../editor/editor";
import { useHold } from "../../frame/place";
import { Button } from "../../ui/button";
import { Await, Empty, Note } from "../../ui/notes";
import { Card } from "../../ui/page";
import { toast } from "../../ui/toast";
import { downloadFile, nameOf, put, readText, type FilePath, type Version } from "./files-api";

/** It reads the file once: give it a key for each path. */
export function OneFile(props: { at: FilePath }) {
  const [at] = useState(props.at), [live, setLive] = useState<Live<Version>>({});
  useEffect(() => {
    readText(at).then((value) => { setLive({ value }); }, (thrown: unknown) => { setLive({ failure: failureOf(thrown) }); });
  }, [at]);
  const other = (
    <Card flush>
      <Empty icon={FileText} title="This file cannot be shown here" action={<DownloadButton at={props.at} />}>
        {live.value?.large ? "It is larger than 1 MiB." : "It is not text in UTF-8."}
      </Empty>
    </Card>
  );
  return <Await live={live}>{(first) => (first.text === undefined ? other : <Text at={props.at} first={first} />)}</Await>;
}

function DownloadButton({ at }: { at: FilePath }) {
  return <Button icon={Download} onClick={() => downloadFile(at)}>Download</Button>;
}

function Text({ at, first }: { at: FilePath; first: Version }) {
  const [stored, setStored] = useState<Version & { conflict?: boolean }>(first), [text, setText] = useState(first.text ?? "");
  const name = nameOf(at), language = /\.ya?ml$/.test(name) ? "yaml" : "text", dirty = text !== stored.text;
  const bom = first.text?.startsWith("\ufeff") ? "\ufeff" : ""; // kept out of the editor, so that it stays first
  const ends = new Set(stored.text?.match(/\r\n?|\n/g));
  useHold(dirty);
  const save = async () => {
    try {
      setStored({ text, etag: await put(at, text, stored.etag) });
      toast(`${name} is saved.`);
    } catch (thrown) {
      if (failureOf(thrown).code !== 412) throw thrown;
      const current = await readText(at).catch((again: unknown) => {
        if (failureOf(again).code !== 404) throw again;
        return { etag: "" };
      });
      setStored({ ...current, conflict: true });
    }
  };
  return (
    <>
      <Editor label={name} language={language} rows={10} value={text.slice(bom.length)}
        onValue={at.readOnly ? undefined : (typed) => { setText(bom + typed); }} />
      {!at.readOnly && (ends.size > 1 || ends.has("\r")) && (
        <Note tone="warn" title="Saving changes this file's line endings">
          They are mixed or CR, and the editor writes only LF or only CRLF. To keep them, download the file and edit that.
        </Note>
      )}
      {stored.conflict && !stored.etag && (
        <Note tone="warn" title="Not saved: the file was deleted since you opened it">Save again to create it.</Note>
      )}
      {stored.conflict && stored.etag && (
        <>
          <Note tone="warn" title="Not saved: the file has changed since you opened it">Its current content is below.</Note>
          <Editor label="Current content" language={language} value={stored.text ?? ""} placeholder="Empty, or not text" />
        </>
      )}
      <div class="row">
        {!at.readOnly && (
          <Button look={stored.conflict ? "danger" : "primary"} disabled={!dirty} onClick={save}>
            {stored.conflict && stored.etag ? "Overwrite" : "Save"}
          </Button>
        )}
        <DownloadButton at={at} />
      </div>
    </>
  );
}
