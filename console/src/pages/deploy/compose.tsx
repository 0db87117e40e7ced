// Brings up a new Compose project.

import { useState } from "preact/hooks";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useList } from "../../api/watch";
import { go, useHold } from "../../frame/place";
import { ButtonLink } from "../../ui/button";
import { Note } from "../../ui/notes";
import { Edit } from "../project/edit";
import { declaredName, noFiles, recordName, secretName, storedIn } from "../project/files";
import { begin, type Draft } from "../project/work";
import { nameError, toName } from "./names";
import { checkTarget, reveal, TargetField, useTarget } from "./target";

export function FromCompose() {
  const [files, setFiles] = useState(noFiles);
  const target = useTarget(toName(declaredName(files) ?? ""), true);
  const { name } = target, exists = !target.isNew && name !== "" && !nameError(name) ? name : null;
  const record = useList(kinds.configMaps, exists, { fieldSelector: `metadata.name=${recordName}` }).value?.[0];
  const stored = storedIn(useList(kinds.secrets, exists, { fieldSelector: `metadata.name=${secretName}` }).value?.[0]);
  const home = url`#/project/${name}/${record?.data?.project ?? name}`;
  useHold(files.files.some((file) => file.text !== ""));
  const apply = (draft: Draft) => {
    begin(name, "up", draft);
    reveal(name);
    go(home);
  };
  return (
    <Edit namespace={name} draft={{ files, base: stored?.version ?? "" }} onFiles={setFiles} before={stored?.files}
      check={() => { checkTarget(target); }} action={record ? "Replace the project" : "Deploy"} onApply={apply}>
      <div class="deploy-fields wide"><TargetField target={target} hint="A project has one to itself, and is called like it." /></div>
      {record && (
        <Note tone="warn" title={`${name} has a project`} action={<ButtonLink small href={home}>Open it</ButtonLink>}>
          These files would take over its services and volumes.
        </Note>
      )}
    </Edit>
  );
}
