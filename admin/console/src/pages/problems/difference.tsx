// What an undo changes in the pods' settings.

import { useApplications } from "../../api/applications";
import type { Reference } from "../../api/site";
import { Diff } from "../../editor/diff";
import { toYaml } from "../../editor/yaml";
import type { Application } from "../../model/applications";
import { summary } from "../app/history";
import { useVersions } from "../app/related";

/** It shows nothing if the versions cannot be read: the plan beside it says what matters most. */
export function Difference({ workload: { kind, namespace = "", name }, revision }: { workload: Reference; revision: number }) {
  const app = useApplications(namespace).value?.find((one) => one.kind === kind && one.name === name);
  return app ? <Between app={app} revision={revision} /> : null;
}

function Between({ app, revision }: { app: Application; revision: number }) {
  const all = useVersions(app).value ?? [];
  const [now] = all, then = all.find(({ number }) => number === revision);
  if (!now || !then || now === then) return null;
  return (
    <details class="problem-difference">
      <summary>What changes: {summary(now.template, then.template)}</summary>
      <Diff before={toYaml(now.template)} after={toYaml(then.template)} />
    </details>
  );
}
