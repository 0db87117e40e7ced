import { ObjectYaml } from "../../editor/object";
import type { Application } from "../../model/applications";
import { composeFileOf, ComposeNote } from "./compose";
import { kindOf } from "./related";

export function Yaml({ app }: { app: Application }) {
  const file = composeFileOf(app);
  return (
    <>
      {file && <ComposeNote href={file} />}
      <ObjectYaml kind={kindOf(app)} namespace={app.namespace} name={app.name} />
    </>
  );
}
