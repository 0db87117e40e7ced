// What several pages say of a claim.

import { Fragment } from "preact";
import type { Copy } from "../../api/site";
import { bytes } from "../../model/format";
import { linkTo } from "../../model/links";
import { borrowersOf } from "../../model/volumes";
import { Button } from "../../ui/button";
import { Ago, Meter } from "../../ui/marks";
import type { Item } from "../../ui/menu";
import { copyState, type Holding } from "./model";
import "./volumes.css";

export function UsedBy({ holding: { applications, claim } }: { holding: Holding }) {
  const users = [
    ...applications.map((a) => <a key={a.kind + a.name} href={linkTo(a)}>{a.name}</a>),
    ...borrowersOf(claim).map((name) => `project ${name}`),
  ];
  return <>{users.map((user, i) => <Fragment key={i}>{i > 0 && ", "}{user}</Fragment>)}</>;
}

export function Use({ holding: { alias, size, used } }: { holding: Holding }) {
  if (used === undefined) return <span class="soft number">{size ? `– of ${bytes(size)}` : "No limit"}</span>;
  const rest = size ? ` of ${bytes(size)}` : ", no limit";
  return (
    <div class="volume-use">
      <span class="number">{bytes(used)}<span class="soft">{rest}</span></span>
      {size > 0 && <Meter label={`Use of ${alias}`} value={used} max={size} text={bytes(used) + rest} />}
    </div>
  );
}

/** A copy's machine and age, in one line. */
export function CopyMark({ copy }: { copy: Copy }) {
  const { text, tone, detail } = copyState(copy);
  return (
    <span class={`state ${tone}`} title={detail ?? text}>
      {copy.peer}
      <span class="soft">
        {copy.at && !copy.synchronous ? <><Ago bare time={copy.at} /> old{copy.outdated && ", outdated"}</> : text.toLowerCase()}
      </span>
    </span>
  );
}

/** An action as a button, if it is offered. */
export function Offer({ item, look, small }: { item: Item | false; look?: "primary"; small?: boolean }) {
  return item ? <Button look={look} small={small} icon={item.icon} onClick={item.run}>{item.label}</Button> : null;
}
