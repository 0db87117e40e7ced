// The pages that do what a problem's "What to do" has commands for.

import { url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { user } from "../../api/session";
import type { Problem, Reference } from "../../api/site";
import { choose, namespace } from "../../frame/place";
import { linkTo } from "../../model/links";
import { ButtonLink } from "../../ui/button";

export function Leads({ problem: { id = "", object, project, service, see, crashed, ended } }: { problem: Problem }) {
  if (ended) return null;
  if (object && Object.hasOwn(kinds.workloads, object.kind)) return <Links object={object} see={see} project={service && project} />;
  const kept = object && user.value?.admin && /^kept\/(\w+)/.exec(id)?.[1]; // without an object, its claim is gone
  if (kept) return <ButtonLink small href={url`#/kept/${kept}`}>Show the files</ButtonLink>;
  const page = pages.find(({ topic, admin }) => topic === (see ?? id.split("/")[0]) && (!admin || user.value?.admin));
  if (!page) return <CrashesLead of={crashed} />;
  // Lists show the chosen namespace, and the overview has the problems of all.
  const widen = () => { if (namespace.peek() && object?.namespace) choose(object.namespace); };
  return <span onClick={widen}><ButtonLink small href={page.href}>{page.text}</ButtonLink></span>;
}

/** Leads to the application whose crashes hold a Source up, if there is one. */
export function CrashesLead({ of }: { of?: Reference }) {
  const href = of && linkTo(of);
  return href ? <ButtonLink small href={href}>Show crashes</ButtonLink> : null;
}

const pages = [
  { topic: "kept", href: "#/volumes/deleted", text: "Show kept data", admin: false },
  { topic: "backup", href: "#/volumes/backups", text: "Show backups", admin: true },
  { topic: "alerts", href: "#/alerts", text: "Show alerts", admin: true },
];

const editable = [kinds.deployments, kinds.statefulSets, kinds.daemonSets, kinds.cronJobs];

/** `project` is set if the workload is a Compose service, which is changed in the project's file. */
function Links({ object, see, project }: { object: Reference; see: Problem["see"]; project: string | undefined }) {
  const { namespace = "", name } = object, { may } = useRights(namespace);
  const tab = (part: string, text: string) =>
    <ButtonLink small href={`${linkTo(object) ?? ""}/${part}`} label={`${text}: ${name}`}>{text}</ButtonLink>;
  const edits = (see === "image" || see === "logs") && may("create", kinds.deployments) && may("list", kinds.secrets);
  const file = project && edits && (
    <ButtonLink small href={url`#/project/${namespace}/${project}/files`} label={`Open the Compose file: ${name}`}>Open the Compose file</ButtonLink>
  );
  if (see === "image" && file) return file;
  if (see === "image" && editable.some((kind) => kind.kind === object.kind && may("patch", kind, { name }))) {
    return tab("settings", "Change the image");
  }
  if (see === "logs" && may("get", kinds.pods, { subresource: "log" })) return <>{tab("logs", "Show logs")}{file}</>;
  return see ? tab("events", "Show events") : null;
}
