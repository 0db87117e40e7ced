import type { PageProps } from "../../frame/routes";
import { MachineList } from "./list";
import { Rebalance } from "./rebalance";

export { MachinePage as Machine } from "./machine";

export function Machines({ parts: [part] }: PageProps) {
  return part === "rebalance" ? <Rebalance /> : <MachineList />;
}
