// Moving a volume to another machine, and going on from a copy.

import { useState } from "preact/hooks";
import { post, url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { usePlan } from "../../api/plan";
import { useList } from "../../api/watch";
import { go } from "../../frame/place";
import { byText, moment } from "../../model/format";
import { condition } from "../../model/pods";
import { ClaimName, useAlias } from "../../ui/claim-name";
import { TypedName } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { SelectField } from "../../ui/form";
import { Ago } from "../../ui/marks";
import { Await, Note, Prose } from "../../ui/notes";
import { Facts } from "../../ui/page";
import type { Holding } from "./model";
import { Planned, type ClaimDialog } from "./dialogs";
import type { Promotion } from "./types";

const pathOf = ({ namespace, name }: Holding, verb: string) =>
  url`/rookery/v1/namespaces/${namespace}/volumes/${name}/${verb}`;

/** Starts the task, and goes to the page that shows it. */
async function start(holding: Holding, verb: string, peer: string) {
  await post(pathOf(holding, verb), { peer });
  go(url`#/volume/${holding.namespace}/${holding.name}`);
}

export const MoveClaim: ClaimDialog = ({ holding, close }) => {
  const { alias: name, volume } = holding;
  const nodes = useList(kinds.nodes, ""), alias = useAlias(holding.namespace);
  const copied = (peer: string) => volume?.copies?.some((c) => c.peer === peer && c.at) ?? false;
  const targets = (nodes.value ?? [])
    .filter((n) => n.metadata.name !== volume?.peer && !n.spec?.unschedulable && condition(n, "Ready")?.status === "True")
    .map((n) => n.metadata.name).sort((a, b) => Number(copied(b)) - Number(copied(a)) || byText(a, b));
  const [chosen, choose] = useState<string>();
  const peer = targets.find((target) => target === chosen) ?? targets[0] ?? "";
  const plan = usePlan<{ claims: string[]; pods: string[] }>(pathOf(holding, "move"), peer ? { peer } : null);
  return (
    <Dialog title={`Move ${name}`} onClose={close}
      action={{ label: "Move", run: () => start(holding, "move", peer), disabled: !plan.value }}>
      <p>It is on {volume?.peer}. Its data is copied while its pods run. Then they end, the last changes are sent,
        and they start on the other machine. Nothing is lost.</p>
      <Await live={nodes}>
        {() => (!peer ? <Note tone="warn">No other machine takes pods. Add one, or uncordon one.</Note> : (
          <>
            <SelectField label="To" value={peer} onValue={choose} options={targets}
              hint={copied(peer) ? "It has a copy, so only the last changes are sent." : "All files are sent to it."} />
            <Planned plan={plan}>
              {({ claims, pods }) => (
                <Facts facts={[["Volumes that move", claims.map(alias).join(", ")],
                  ["Pods that restart", pods.join(", ") || "none"]]} />
              )}
            </Planned>
          </>
        ))}
      </Await>
    </Dialog>
  );
};

export const PromoteClaim: ClaimDialog = ({ holding, close }) => {
  const { alias: name, volume } = holding;
  const [peer, setPeer] = useState("");
  const [typed, setTyped] = useState("");
  const plan = usePlan<Promotion>(pathOf(holding, "promote"), { peer });
  const holders = volume?.copies?.filter((c) => c.at).map((c) => c.peer) ?? [];
  // The copy that was shown is asked for by name: if its peer has gone since, no older one is taken unseen.
  const shown = new Set(plan.value?.chosen.map((c) => c.peer));
  const run = () => start(holding, "promote", shown.size === 1 ? [...shown].join() : "");
  return (
    <Dialog title={`Promote a copy of ${name}?`} onClose={close}
      action={{ label: "Promote", run, danger: true, disabled: !plan.value || typed.trim() !== name }}>
      {holders.length > 1 && (
        <SelectField label="Copy" value={peer} onValue={setPeer} options={[["", "The newest"], ...holders]} />
      )}
      <Planned plan={plan}>{(promotion) => <Costs promotion={promotion} />}</Planned>
      {plan.value && <TypedName name={name} value={typed} onValue={setTyped} />}
    </Dialog>
  );
};

function Costs({ promotion }: { promotion: Promotion }) {
  const { peer, away, removed, waits = "", unfenced, lenient, silent, unpaused, volumes, chosen } = promotion;
  const better = chosen.some((copy) => copy.outdated) ? silent?.[0] : undefined;
  const synced = chosen.every((copy) => copy.synchronous);
  return (
    <>
      <p>
        <Prose text={`The volume ${waits}.`} />
        {away && !removed && ` If you bring ${peer} back instead, nothing is lost.`}
      </p>
      {chosen.map(({ peer: on, at, synchronous }, i) => (
        <p key={i}>
          <strong><ClaimName claim={volumes[i]?.claim ?? ""} /></strong> would fail over to {on},{" "}
          {synchronous ? "with every write that was synced."
            : at ? <>with the changes up to {moment(at)} (<Ago time={at} />).</> : "from a copy of an unknown time."}
        </p>
      ))}
      {(!synced || lenient) && (
        <Note tone={synced ? "warn" : "bad"} title={synced ? `What ${peer} wrote while it could not reach that copy is missing`
          : "What was written later, if anything, is missing"}>
          {away && !removed ? `If ${peer} comes back with it, it is kept until you decide.` : "It cannot be brought back."}
          {new Set(chosen.map((c) => c.peer)).size > 1 && " No machine has all these copies, so they are not of one moment."}
        </Note>
      )}
      {better && (
        <Note tone="warn" title={`The copy on ${better.peer} is in sync, but that machine does not answer`}>
          Less is lost if you bring it back first.
        </Note>
      )}
      {unpaused && (
        <Note tone="warn" title={`If ${peer} is still on, end its programs first`}>
          They can go on writing to {unpaused.join(" and ")}, and the volume will lack that.
        </Note>
      )}
      {unfenced && (
        <Note tone="warn" title={`Turn ${peer} off first`}>
          Its pods hold no lease: if {peer} is only cut off, they still run there.
        </Note>
      )}
    </>
  );
}
