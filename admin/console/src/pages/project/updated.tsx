// What "Pull and update" has changed.

import type { ComponentChildren } from "preact";
import * as kinds from "../../api/kinds";
import { templateOf, type Workload } from "../../model/applications";
import { Note } from "../../ui/notes";
import type { Change, Outcome } from "./work";

const imagesOf = (object: kinds.Stored) => templateOf(object as Workload).spec?.containers.map(({ image = "" }) => image) ?? [];

/** Nothing for what only comes with a service, as its ConfigMaps. */
function inWords({ before, after }: Change): string[] {
  if (!after || ["Namespace", "ConfigMap", "Secret"].includes(after.kind ?? "")) return [];
  const { kind = "", metadata: { name } } = after, isService = Object.hasOwn(kinds.workloads, kind);
  const fresh = before && isService ? imagesOf(after).filter((image) => !imagesOf(before).includes(image)) : [];
  if (fresh.length > 0) return fresh.map((image) => `${name} has a new image: ${image.replace(/@sha256:(.{12}).*/, " ($1)")}`);
  return [`${isService ? "" : `The ${kind} `}${name} was ${before ? "set back to the Compose file" : "created"}.`];
}

export function Updated({ outcome: { changes = [], pulls }, action }: { outcome: Outcome; action: ComponentChildren }) {
  const lines = changes.flatMap(inWords);
  return (
    <Note tone="idle" title={lines.length > 0 ? "Updated" : "Nothing has changed"} action={action}>
      <ul class="project-findings plain">{lines.map((line) => <li key={line}>{line}</li>)}</ul>
      {lines.length === 0 && "No newer image was found."}
      <details><summary>Output of the pull</summary><p class="project-findings small">{pulls}</p></details>
    </Note>
  );
}
