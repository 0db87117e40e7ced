// What is decided about applying a manifest without asking the server.

import { apiVersionOf, workloads, type Kind } from "../api/kinds";
import type { Reference } from "../api/site";
import { imageError } from "../model/images";
import { at, fromJson, isFields, textAt, toJson, type Fields, type Json } from "./json";
import type { Manifest } from "./manifest";
import { applied, owned } from "./merge";
import { lastApplied, without } from "./shown";

/** One object on its way into the cluster. */
export interface Step {
  /** With the namespace that it goes to, if its kind has one. */
  manifest: Manifest;
  ref: Reference;
  kind?: Kind;
  /** The object as it was at the dry run; null if there was none. */
  live: Fields | null;
  /** What the dry run has made of it. */
  after?: Fields;
  warnings: string[];
  failure?: string;
  /** It is refused if it exists, unless it is a Namespace. */
  createOnly?: boolean;
  /** Its dry run has to wait until these exist. */
  awaits: Step[];
  done?: "created" | "changed" | "unchanged";
}

const groupOf = ({ apiVersion }: Manifest) => (apiVersion.includes("/") ? apiVersion.split("/")[0] : "");

export const kindOf = <K extends Kind>(manifest: Manifest, kinds: K[]) =>
  kinds.find((kind) => kind.kind === manifest.kind && apiVersionOf(kind) === manifest.apiVersion);

const defines = (definition: Manifest, object: Manifest) =>
  definition.kind === "CustomResourceDefinition" && object.kind !== definition.kind &&
  textAt(definition, "spec", "group") === groupOf(object) && textAt(definition, "spec", "names", "kind") === object.kind;

/** The steps for a manifest's objects. Those without a namespace go to `namespace`. */
export function stepsOf(objects: Manifest[], namespace: string, kinds: Kind[]): Step[] {
  const seen = new Set<string>();
  return objects.map((object) => {
    const kind = kindOf(object, kinds), definition = objects.find((other) => defines(other, object));
    const namespaced = kind?.namespaced ?? textAt(definition, "spec", "scope") !== "Cluster";
    const ref = {
      kind: object.kind, name: object.metadata.name,
      namespace: namespaced ? textAt(object, "metadata", "namespace") || namespace : undefined,
    };
    const id = toJson([groupOf(object), ref]);
    const failure = seen.has(id) ? "It is in the manifest twice. Remove one."
      : ref.namespace === "" ? "It has no namespace. Choose one, or add metadata.namespace."
      : kind ? wrongImage(object) : definition ? undefined : unknown(object, kinds);
    seen.add(id);
    return {
      manifest: { ...object, metadata: { ...object.metadata, namespace: ref.namespace } }, ref, kind, live: null,
      warnings: [], awaits: [], failure,
    };
  });
}

/** The API takes any text for the image of a workload, and its pods then never start. */
function wrongImage({ kind, spec }: Manifest): string | undefined {
  if (!Object.hasOwn(workloads, kind) || !isFields(spec)) return undefined;
  const pod = at(spec, "jobTemplate", "spec", "template", "spec") ?? at(spec, "template", "spec") ?? spec;
  const images = [at(pod, "containers"), at(pod, "initContainers")].flat(1).map((container) => textAt(container, "image"));
  const wrong = images.find(imageError);
  return wrong && `No image can be called ${wrong}. ${imageError(wrong) || ""}`;
}

function unknown({ kind, apiVersion }: Manifest, kinds: Kind[]): string {
  const near = kinds.find((one) => one.kind.toLowerCase() === kind.toLowerCase());
  const cure = near
    ? `Use ${near.kind} in ${apiVersionOf(near)}.`
    : "Check the spelling, or add its CustomResourceDefinition.";
  return `The cluster has no kind ${kind} in ${apiVersion}. ${cure}`;
}

/** Whether the API looks at `other` when it admits `object`. */
export function needs(object: Manifest, other: Manifest): boolean {
  const { name, namespace } = other.metadata, near = namespace === object.metadata.namespace;
  const podNames = (field: string) => object.kind === "Pod" && at(object, "spec", field) === name;
  switch (other.kind) {
    case "Namespace": return other.apiVersion === "v1" && object.metadata.namespace === name;
    case "ServiceAccount": return near && podNames("serviceAccountName");
    case "PriorityClass": return podNames("priorityClassName");
    case "RuntimeClass": return podNames("runtimeClassName");
    case "Role": case "ClusterRole":
      return (near || !namespace) && at(object, "roleRef", "kind") === other.kind && at(object, "roleRef", "name") === name;
    default: return defines(other, object);
  }
}

/** Annotations may have 256 KiB in all. kubectl refuses a larger object; here it goes without the record. */
const largestRecord = 250_000;

/** The object to send: the manifest with kubectl's record of it, merged into the live object if there is one. */
export function bodyOf(manifest: Manifest, live: Fields | null): Fields {
  const annotations = without(manifest.metadata.annotations, lastApplied);
  const annotated = (more: Fields) =>
    ({ ...manifest, metadata: { ...manifest.metadata, annotations: { ...annotations, ...more } } });
  const record = `${toJson(annotated({}))}\n`;
  const fits = new Blob([record]).size <= largestRecord;
  if (!live) {
    const created = annotated(fits ? { [lastApplied]: record } : {});
    return { ...created, metadata: without(created.metadata, "resourceVersion", "managedFields") };
  }
  const merged = applied(lastManifest(live), annotated({ [lastApplied]: fits ? record : null }), live);
  const resourceVersion = manifest.metadata.resourceVersion ?? at(live, "metadata", "resourceVersion");
  return { ...merged, metadata: { ...without(merged.metadata, "managedFields"), resourceVersion } };
}

/** What was last applied. Earlier versions of the console applied on the server, which leaves only `managedFields`. */
function lastManifest(live: Fields): Json | undefined {
  const record = textAt(live, "metadata", "annotations", lastApplied);
  if (record) return fromJson(record);
  const entry = [at(live, "metadata", "managedFields")].flat(1)
    .find((one) => at(one, "manager") === "console" && at(one, "operation") === "Apply");
  return entry && owned(live, at(entry, "fieldsV1"));
}
