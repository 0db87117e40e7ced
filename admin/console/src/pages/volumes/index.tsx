// The pages of data: volumes, restore points, snapshots, kept data and backups.

import { useRights } from "../../api/rights";
import { namespace as chosen } from "../../frame/place";
import type { PageProps } from "../../frame/routes";
import { PageHeader, Tabs } from "../../ui/page";
import { snapshots } from "./api";
import { BackupList } from "./backups";
import { ClaimList } from "./claims";
import { usePromptAnswers } from "./holdings";
import { KeptList } from "./kept";
import { PointList } from "./points";
import { PoolList } from "./pools";
import { SnapshotList } from "./snapshots";
import { Tasks } from "./tasks";

export { KeptFiles } from "./kept-files";
export { Volume } from "./volume";

const tabs = [
  { part: "", label: "Volumes", List: ClaimList, about: "Where the files of applications are, and how old their copies." },
  { part: "points", label: "Restore points", List: PointList, about: "All earlier data that a volume can go back to." },
  { part: "snapshots", label: "Snapshots", List: SnapshotList, about: "Volumes as they were at one instant." },
  { part: "deleted", label: "Kept data", List: KeptList,
    about: "Deleted volumes, and what a restore or a failover has left behind." },
  { part: "backups", label: "Backups", List: BackupList, about: "The whole cluster, saved outside of it." },
  { part: "pools", label: "Pools", List: PoolList, about: "The disks of the peers, and which volumes write to them." },
] as const;

export function Volumes({ parts: [part] }: PageProps) {
  const namespace = chosen.value, rights = useRights(namespace);
  usePromptAnswers(namespace);
  const current = tabs.find((tab) => tab.part === part) ?? tabs[0];
  const offered = {
    "": true, points: true, snapshots: rights.may("list", snapshots), deleted: true,
    backups: rights.admin, pools: rights.admin,
  };
  return (
    <>
      <PageHeader title="Volumes">{current.about}</PageHeader>
      <Tabs label="Kinds of data" tabs={tabs.map((tab) => offered[tab.part] &&
        { label: tab.label, href: tab.part ? `#/volumes/${tab.part}` : "#/volumes", current: tab === current })} />
      <Tasks about={({ kind, claims }) => current.part === "backups" && ["backup", "restore-objects"].includes(kind) ||
        !!claims?.some((claim) => !namespace || claim.startsWith(`${namespace}/`))} />
      <current.List namespace={namespace} />
    </>
  );
}
