import { ObjectYaml } from "../../editor/object";
import type { Application } from "../../model/applications";
import { kindOf } from "./related";

export function Yaml({ app }: { app: Application }) {
  return <ObjectYaml kind={kindOf(app)} namespace={app.namespace} name={app.name} />;
}
