// What the log and the shell of one pod have around them.

import { Box } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useRef } from "preact/hooks";
import { useApplications } from "../../api/applications";
import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { useObject } from "../../api/watch";
import { count } from "../../model/format";
import { podState, restarts } from "../../model/pods";
import { ButtonLink } from "../../ui/button";
import { StateMark } from "../../ui/marks";
import { Await, Empty } from "../../ui/notes";
import { PageHeader, Tabs } from "../../ui/page";

interface Props {
  parts: string[];
  tab: "logs" | "shell";
  /** Gets null if the pod is deleted while it is shown. */
  children: (pod: kinds.Pod | null) => ComponentChildren;
}

export function PodPage({ parts: [namespace = "", name = ""], tab, children }: Props) {
  const live = useObject(kinds.pods, namespace, name);
  const pod = live.value;
  const mayExec = useRights(namespace).may("create", kinds.pods, { subresource: "exec", name });
  const owner = useApplications(namespace).value?.find((app) => app.pods.some((p) => p.metadata.name === name));
  // Both outlast the pod, so that its last lines stay and the way to its successors does.
  const seen = useRef({ pod, owner }).current;
  seen.pod = pod ?? seen.pod;
  seen.owner = owner ?? seen.owner;
  const app = seen.owner && url`#/app/${namespace}/${seen.owner.kind}/${seen.owner.name}`;
  const above: [string, string][] = [["Applications", "#/apps"]];
  if (seen.owner && app) above.push([seen.owner.name, app]);
  const machine = pod?.spec?.nodeName, restarted = pod ? restarts(pod) : 0;
  const facts = [namespace, machine && `on ${machine}`, restarted > 0 && count(restarted, "restart")];
  return (
    <>
      <PageHeader title={name} above={above}
        badges={seen.pod && <StateMark state={pod ? podState(pod) : { text: "Deleted", tone: "idle" }} />}
        actions={app && seen.owner?.kind !== "Pod" && <ButtonLink href={`${app}/logs`}>Logs of all pods</ButtonLink>}>
        {facts.filter(Boolean).join(" · ")}
      </PageHeader>
      <Tabs label="Of this pod" tabs={[
        { label: "Logs", href: url`#/logs/${namespace}/${name}`, current: tab === "logs" },
        (mayExec || tab === "shell") && { label: "Shell", href: url`#/shell/${namespace}/${name}`, current: tab === "shell" },
      ]} />
      <Await live={live}>{(found) => (seen.pod ? children(found) : <NoPod />)}</Await>
    </>
  );
}

function NoPod() {
  return (
    <Empty icon={Box} title="There is no such pod" action={<ButtonLink href="#/apps">Applications</ButtonLink>}>
      A pod that is replaced gets a new name.
    </Empty>
  );
}
