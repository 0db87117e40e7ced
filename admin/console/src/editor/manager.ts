import type { ObjectMeta } from "kubernetes-types/meta/v1";
import { url } from "../api/client";
import { linkTo } from "../model/links";

/** What writes an object besides its users. */
export interface Manager {
  what: string;
  name: string;
  href?: string;
  /** The namespace of a Compose project. Its record has the name as the user wrote it. */
  project?: string;
  /** What becomes of an edit, and where to make it instead. */
  consequence: string;
  /** What becomes of a deletion. */
  returns: string;
}

/** The manager that has the last word: a Source may run Helm or Compose, and their labels are copied to pods. */
export function managerOf(
  { namespace, labels = {}, annotations = {}, ownerReferences }: ObjectMeta,
): Manager | undefined {
  const owner = ownerReferences?.find((one) => one.controller);
  if (owner) {
    const href = linkTo({ kind: owner.kind, namespace, name: owner.name }) ?? url`#/objects?kind=${owner.kind}`;
    return {
      what: `the ${owner.kind}`, name: owner.name, href,
      consequence: "Its controller may overwrite or replace it. Change the owner instead.",
      returns: "Its controller may create it again.",
    };
  }
  const [, home, source] = /^([^.]+)\.(.+)$/.exec(labels["delivery.rookery.io/source"] ?? "") ?? [];
  if (home && source) {
    const whole = !source.includes("_"); // a name that is too long for a label ends in _HASH
    return {
      what: "the Source", name: source, href: whole ? linkTo({ kind: "Source", namespace: home, name: source }) : "#/sources",
      consequence:
        "The Source sets back the fields that its files have. Change the files, or put the Source on hold first.",
      returns: "The Source creates it again at its next check, and a deleted volume then waits for a restore. Remove it from the files instead.",
    };
  }
  const release = annotations["meta.helm.sh/release-name"];
  if (release) {
    const href = url`#/objects/secrets?filter=${`sh.helm.release.v1.${release}.`}`;
    return {
      what: "the Helm release", name: release, href,
      consequence: "The next helm upgrade may overwrite a change. Change the release's values instead.",
      returns: "The next helm upgrade creates it again, and a deleted volume comes back empty.",
    };
  }
  const project = labels["compose.rookery.io/project"];
  return project === undefined ? undefined : {
    what: "the Compose project", name: project, project, href: url`#/project/${project}/${project}`,
    consequence: "The next compose up overwrites a change. Change the Compose file instead.",
    returns: "The next compose up creates it again, and a deleted volume comes back empty. Remove it from the Compose file instead.",
  };
}
