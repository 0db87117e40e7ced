// Brings up a new Compose project.

import { useState } from "preact/hooks";
import { useApplications } from "../../api/applications";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { recordName } from "../../api/projects";
import { useList } from "../../api/watch";
import { go, useHold } from "../../frame/place";
import { projectOf } from "../../model/applications";
import { ButtonLink } from "../../ui/button";
import { Note } from "../../ui/notes";
import { Edit } from "../project/edit";
import { declaredName, noFiles, secretName, storedIn } from "../project/files";
import { begin, type Draft } from "../project/work";
import { nameError, toName } from "./names";
import { checkTarget, reveal, TargetField, useTarget } from "./target";

export function FromCompose() {
  const [files, setFiles] = useState(noFiles);
  const target = useTarget(toName(declaredName(files) ?? ""), "own");
  const { name } = target, exists = !target.isNew && name !== "" && !nameError(name) ? name : null;
  const records = useList(kinds.configMaps, exists, { fieldSelector: `metadata.name=${recordName}` }), record = records.value?.[0];
  const stored = storedIn(useList(kinds.secrets, exists, { fieldSelector: `metadata.name=${secretName}` }).value?.[0]);
  const home = url`#/project/${name}/${record?.data?.project ?? name}`;
  const others = useApplications(exists).value?.filter((app) => !projectOf(app)) ?? [];
  useHold(files.files.some((file) => file.text !== ""));
  const apply = (draft: Draft) => {
    begin(name, name, "up", { draft });
    reveal(name);
    go(home);
  };
  const taken = records.value?.length === 0 && others.length > 0 && (
    <Note tone="warn" title={`A project cannot go into ${name}`}>
      It needs a namespace to itself, and this one has {others[0]?.name}. Choose another, or ask an administrator for one.
    </Note>
  );
  const edit = (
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
  return <>{taken}{edit}</>;
}
