import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { duration } from "../../model/format";
import { linkTo } from "../../model/links";
import { Ago, Badge, StateMark } from "../../ui/marks";
import { Card } from "../../ui/page";
import { Name } from "../../ui/table";
import { copyState, lacksFiles } from "./model";
import { Reading } from "./tasks";
import type { Volume } from "./types";

/** The machines that have a volume's files, and what the loss of the first would cost. */
export function Copies({ volume }: { volume: Volume }) {
  const linked = useRights("").may("list", kinds.nodes);
  const hrefOf = (name: string) => (linked ? linkTo({ kind: "Peer", name }) : undefined);
  return (
    <Card title="Machines">
      <div class="row apart">
        <Name href={hrefOf(volume.peer)} sub={lacksFiles(volume) ? "waits for the files" : "has the files"}>{volume.peer}</Name>
        <Badge tone={volume.waits || volume.away ? "bad" : "accent"}>{volume.away ? "Primary, away" : "Primary"}</Badge>
      </div>
      {volume.copies?.map((copy) => (
        <div key={copy.peer} class="row apart">
          <Name href={hrefOf(copy.peer)}
            sub={!copy.at ? copy.unknown ?? "gets a copy"
              : copy.synchronous ? "has every synced write" : <>has a copy, <Ago bare time={copy.at} /> old</>}>
            {copy.peer}
          </Name>
          <StateMark state={copyState(copy)} />
        </div>
      ))}
      {volume.transfers?.map(({ peer, sent, total }) => <Reading key={peer} label={`Sending to ${peer}`}
        bytes={sent} total={total} />)}
      {(!volume.waits || volume.away) && !lacksFiles(volume) && <p class="soft small">{cost(volume)}</p>}
    </Card>
  );
}

function cost({ kind, peer, copies, maxLag, away, unfenced, synchronous, direct }: Volume): string {
  if (kind === "local") return `A local volume has no copies. While ${peer} is away, its pods wait.`;
  if (copies?.some((copy) => copy.synchronous && !copy.away)) {
    return `A failover loses nothing that was synced.${unfenced ? " The copy takes over only when it is promoted." : ""}`;
  }
  if (direct) return `It ${direct.what}. What to do: ${direct.do}.`;
  if (synchronous === "strict") return "It is strictly synchronous, and acknowledges no write until a copy is in sync.";
  if (!copies?.length) return `There is no copy: that takes a second machine. If ${peer} is lost, so are the files.`;
  if (away) return `While ${peer} is away, a copy's age is that of the last change that it got. There may have been none since.`;
  if (copies.every((copy) => copy.away)) return `No copy can be reached: if ${peer} died now, its pods would wait.`;
  if (synchronous) return `No copy is in sync: if ${peer} died now, its pods would wait.`;
  const bound = unfenced ? " It takes over only on a person's word."
    : maxLag ? ` One that is more than ${duration(maxLag / 1e9)} old takes over only on a person's word.` : "";
  return `The age of a copy is what would be lost if ${peer} died now.${bound}`;
}
