// Where in the console an application's problem is looked into: what its "What to do" has commands for.

import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import type { Problem, Reference } from "../../api/site";
import { linkTo } from "../../model/links";
import { ButtonLink } from "../../ui/button";

export function Leads({ problem: { object, what, do: advice, ended } }: { problem: Problem }) {
  if (!object || ended || !Object.hasOwn(kinds.workloads, object.kind)) return null;
  return <Links object={object} what={what} advice={advice} />;
}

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
