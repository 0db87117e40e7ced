// A project as the cluster has it.

import { useApplications } from "../../api/applications";
import * as kinds from "../../api/kinds";
import { settled } from "../../api/live";
import { projectLabel, recordName } from "../../api/projects";
import { useRights } from "../../api/rights";
import { useList, useObject } from "../../api/watch";
import { secretName, storedIn } from "./files";
import { useServices } from "./services";

export type ProjectState = ReturnType<typeof useProject>;

export function useProject(namespace: string) {
  const rights = useRights(namespace);
  const record = useObject(kinds.configMaps, namespace, recordName);
  const all = useApplications(namespace);
  const claims = useList(kinds.claims, namespace);
  const readsFiles = rights.may("list", kinds.secrets);
  const secrets = useList(kinds.secrets, readsFiles ? namespace : null, { fieldSelector: `metadata.name=${secretName}` });
  const source = useSource(record.value);
  const isOwn = ({ metadata }: kinds.Stored) => metadata.labels?.[projectLabel] === namespace;
  const workloads = all.value?.filter(({ object }) => isOwn(object)), services = useServices(namespace);
  const isMounted = ({ metadata }: kinds.Claim) => !!workloads?.some((workload) => workload.claims.includes(metadata.name));
  return {
    namespace, record, source, rights, services,
    name: record.value?.data?.project ?? namespace,
    /** The objects that run the services. */
    workloads: { ...all, value: workloads },
    /** Those that are deleted with it. */
    claims: { ...claims, value: claims.value?.filter(isOwn) },
    /** These, and the claims that it only mounts: external ones, and those restored from a snapshot. */
    volumes: { ...claims, value: claims.value?.filter((claim) => isOwn(claim) || isMounted(claim)) },
    /** Its value is null if the project has none. */
    stored: { ...secrets, value: secrets.value && (storedIn(secrets.value[0]) ?? null) },
    /** A Source's project has its files there. */
    editable: readsFiles && !source && rights.may("create", kinds.deployments),
  };
}

/** The Source that keeps the project in line with its files, unless that is known to be gone. */
function useSource(record: kinds.ConfigMap | null | undefined) {
  const [, namespace, name = ""] = /^Source ([^/]+)\/(.+)$/.exec(record?.data?.directory ?? "") ?? [];
  const owned = namespace !== undefined && record?.metadata.labels?.["delivery.rookery.io/source"] !== undefined;
  const visible = useRights(namespace ?? "").may("list", kinds.sources);
  const found = useList(kinds.sources, owned && visible ? namespace : null, { fieldSelector: `metadata.name=${name}` });
  return owned && !(settled(found) && found.value?.length === 0) ? { namespace, name, visible } : undefined;
}
