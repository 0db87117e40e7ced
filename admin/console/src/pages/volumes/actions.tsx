// What can be done to a claim. Each function opens its dialog, on any page.

import { ArrowRightLeft, Camera, Expand, Trash2 } from "lucide-preact";
import { noQuorum } from "../../api/heartbeat";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import type { Item } from "../../ui/menu";
import { persistentVolumes, snapshots } from "./api";
import { DeleteClaim, GrowClaim } from "./claim-dialogs";
import { isLost, lacksFiles, type Holding } from "./model";
import { MoveClaim, PromoteClaim } from "./place-dialogs";
import { opener } from "./dialogs";
import { TakeSnapshot } from "./snapshot-dialogs";

export const growClaim = opener(GrowClaim);
export const promoteClaim = opener(PromoteClaim);

/** The actions that fit a claim and that the user's role allows; the others are false. */
export function useActions({ namespace, name, claim, volume, size }: Holding) {
  const here = useRights(namespace), cluster = useRights("");
  const lives = !claim.metadata.deletionTimestamp;
  const replicated = lives && volume?.kind === "replicated" && !lacksFiles(volume);
  const places = replicated && cluster.may("patch", persistentVolumes), waits = !!volume?.waits;
  const promotable = !noQuorum.value && !volume?.copies?.every((copy) => copy.away);
  const item = (offered: boolean, open: typeof growClaim, look: Omit<Item, "run">): Item | false =>
    offered && { ...look, run: () => { open(namespace, name); } };
  return {
    snapshot: item(replicated && !waits && here.may("create", snapshots), opener(TakeSnapshot),
      { label: "Take a snapshot", icon: Camera }),
    grow: item(lives && !isLost(volume) && size > 0 && claim.status?.phase === "Bound" && here.may("patch", kinds.claims, { name }),
      growClaim, { label: "Grow", icon: Expand }),
    move: item(places && !waits, opener(MoveClaim), { label: "Move", icon: ArrowRightLeft }),
    promote: item(places && waits && promotable, promoteClaim, { label: "Promote a copy" }),
    remove: item(lives && here.may("delete", kinds.claims, { name }), opener(DeleteClaim),
      { label: "Delete", icon: Trash2, danger: true }),
  };
}
