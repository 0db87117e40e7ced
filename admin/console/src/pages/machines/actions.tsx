// What can be done to one machine.

import { ArrowRightFromLine, Ban, CirclePlay, FileCode, Trash2 } from "lucide-preact";
import { useState } from "preact/hooks";
import { merge, url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { go } from "../../frame/place";
import { Button } from "../../ui/button";
import { Menu } from "../../ui/menu";
import { toast } from "../../ui/toast";
import { drain } from "./drain";
import { drainAnnotation, hasDrain, isCordoned, type Machine } from "./model";
import { RemoveDialog } from "./remove";

/** Cordons a machine, and removes any earlier drain request so that the cordon does not restart that drain. */
async function cordon(name: string) {
  await merge(kinds.pathOf(kinds.nodes, "", name), {
    metadata: { annotations: { [drainAnnotation]: null } }, spec: { unschedulable: true },
  });
  toast(`${name} gets no new pods. Those that it has keep running, and replicated volumes that no pod uses leave it.`);
}

/** Lets a machine take pods again. This ends its drain, too. */
export async function uncordon(name: string): Promise<void> {
  await merge(kinds.pathOf(kinds.nodes, "", name), {
    spec: { unschedulable: null }, // the leader removes the request of a drain, and calls off its moves
  });
  toast(`${name} takes pods again.`);
}

/** The buttons of a machine's page, or with `inRow` the menu of its row. */
export function MachineActions({ machine, inRow }: { machine: Machine; inRow?: boolean }) {
  const { name, node, peer } = machine;
  const { may, admin } = useRights("");
  const [removing, setRemoving] = useState(false);
  const changes = !!node && may("patch", kinds.nodes, { name });
  const usual = [
    changes && (isCordoned(machine)
      ? { label: "Uncordon", icon: CirclePlay, run: () => uncordon(name) }
      : { label: "Cordon", icon: Ban, run: () => cordon(name) }),
    changes && !hasDrain(machine) && may("create", kinds.pods, { subresource: "eviction" }) &&
      { label: "Drain…", icon: ArrowRightFromLine, run: () => drain(name) },
  ];
  return (
    <>
      {!inRow && usual.map((item) => item &&
        <Button key={item.label} icon={item.icon} onClick={item.run}>{item.label}</Button>)}
      <Menu small={inRow} label={`Actions for ${name}`} items={[
        ...(inRow ? usual : []),
        node && { label: "Node as YAML", icon: FileCode, run: () => { go(url`#/object/-/nodes/${name}`); } },
        admin && peer && { label: "Remove…", icon: Trash2, danger: true, run: () => { setRemoving(true); } },
      ]} />
      {removing && <RemoveDialog machine={machine} onClose={() => { setRemoving(false); }} />}
    </>
  );
}
