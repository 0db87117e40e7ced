// The pages that do what a problem's "What to do" has commands for.

import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { user } from "../../api/session";
import type { Problem, Reference } from "../../api/site";
import { choose, namespace } from "../../frame/place";
import { crashesLink, linkTo } from "../../model/links";
import { ButtonLink } from "../../ui/button";

export function Leads({ problem: { object, what, do: advice, ended } }: { problem: Problem }) {
  if (ended) return null;
  if (object && Object.hasOwn(kinds.workloads, object.kind)) return <Links object={object} what={what} advice={advice} />;
  const page = pages.find(({ command, admin }) => command.test(advice) && (!admin || user.value?.admin));
  if (!page) return <CrashesLead text={what} />;
  // Lists show the chosen namespace, and the overview has the problems of all.
  const widen = () => { if (namespace.peek() && object?.namespace) choose(object.namespace); };
  return <span onClick={widen}><ButtonLink small href={page.href}>{page.text}</ButtonLink></span>;
}

/** Leads to the application whose crashes a Source's message speaks of, if it does. */
export function CrashesLead({ text }: { text: string }) {
  const href = crashesLink(text);
  return href ? <ButtonLink small href={href}>Show crashes</ButtonLink> : null;
}

const pages = [
  { command: /rookery volumes (kept|discard)/, href: "#/volumes/deleted", text: "Show kept data", admin: false },
  { command: /rookery backup (restore|save|schedule)/, href: "#/volumes/backups", text: "Show backups", admin: true },
  { command: /rookery alerts test/, href: "#/alerts", text: "Show alerts", admin: true },
];

/** The reasons for which Kubernetes has a container wait for its image. */
const noImage = /\b(InvalidImageName|ErrImagePull|ImagePullBackOff|ErrImageNeverPull)\b/;

const editable = [kinds.deployments, kinds.statefulSets, kinds.daemonSets, kinds.cronJobs];

function Links({ object, what, advice }: { object: Reference; what: string; advice: string }) {
  const { may } = useRights(object.namespace ?? ""), { name } = object;
  const tab = (part: string, text: string) =>
    <ButtonLink small href={`${linkTo(object) ?? ""}/${part}`} label={`${text}: ${name}`}>{text}</ButtonLink>;
  if (noImage.test(what) && editable.some((kind) => kind.kind === object.kind && may("patch", kind, { name }))) {
    return tab("settings", "Change the image");
  }
  if (advice.includes("rookery crashes") && may("get", kinds.pods, { subresource: "log" })) return tab("logs", "Show logs");
  return advice.includes(" describe ") ? tab("events", "Show events") : null;
}
