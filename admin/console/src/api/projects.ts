// The names of Compose projects. A namespace has dashes where its project's name has underscores.

import * as kinds from "./kinds";
import { useList } from "./watch";

/** It is on all objects of a project, and has the name of its namespace. */
export const projectLabel = "compose.rookery.io/project";

/** The ConfigMap that marks a namespace as a project's. */
export const recordName = "compose-project";

/** The records of the projects in a namespace, or in all namespaces. A null namespace asks for nothing. */
export const useRecords = (namespace: string | null) =>
  useList(kinds.configMaps, namespace, { labelSelector: projectLabel, fieldSelector: `metadata.name=${recordName}` });

/** Returns a function from a namespace to the name of its project. Without a record that is the namespace. */
export function projectNames(records: kinds.ConfigMap[] = []): (namespace: string) => string {
  const names = new Map(records.map(({ metadata, data }) => [metadata.namespace, data?.project]));
  return (namespace) => names.get(namespace) ?? namespace;
}

export const useProjectNames = (within: string | null) => projectNames(useRecords(within).value);
