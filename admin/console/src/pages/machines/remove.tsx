// Takes a peer that is gone out of the cluster.

import { useState } from "preact/hooks";
import { remove, url } from "../../api/client";
import { peerTime } from "../../api/clock";
import { settled } from "../../api/live";
import { usePoll } from "../../api/poll";
import { useStatus, type Copy } from "../../api/site";
import { go } from "../../frame/place";
import { duration } from "../../model/format";
import type { State } from "../../model/pods";
import { TypedName } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { Command } from "../../ui/marks";
import { Loading, Note } from "../../ui/notes";
import { toast } from "../../ui/toast";
import { Items } from "./items";
import type { Machine } from "./model";
import { QuorumWarning } from "./outage";

/** What becomes of a volume on the peer. */
interface Fate {
  name: string;
  claim?: string;
  alias?: string;
  fate: "noCopy" | "local" | "failsOver" | "outdated" | "unknown";
  copy?: Copy;
  atRisk: boolean;
  warning?: string;
}

function stateOf({ fate, copy, atRisk, warning }: Fate): State {
  const files = "its files stay on that machine's disk", where = copy?.peer ?? "";
  const age = duration((peerTime() - Date.parse(copy?.at ?? "")) / 1000);
  const [text, detail] = ({
    failsOver: ["Fails over", `It fails over to its copy on ${where}, which is ${copy?.synchronous ? "synchronous" : `${age} old`}.`
      + (copy?.synchronous ? "" : " Later writes are lost.")],
    outdated: ["Waits",
      `Its copy on ${where} is outdated (${age} old). Promote that to fail over without the later writes.`],
    unknown: ["Waits", `Nothing is known of its copy on ${where} (${copy?.unknown ?? ""}); ${files}.`],
    local: ["Is lost", `It is a local volume; ${files}.`],
    noCopy: ["Is lost", `It has no copy; ${files}.`],
  } as const)[fate];
  return { text, tone: atRisk ? "bad" : "good", detail: [detail, warning].filter(Boolean).join(" ") };
}

interface Props {
  machine: Machine;
  onClose: () => void;
}

/** For a peer that is alive it says what to do first, and goes on by itself when that is done. */
export function RemoveDialog({ machine, onClose }: Props) {
  if (machine.peer?.state !== "alive") return <Removal machine={machine} onClose={onClose} />;
  return (
    <Dialog title={`${machine.name} is still running`} onClose={onClose}>
      <p>Only a machine whose daemon has stopped can be removed.</p>
      <QuorumWarning name={machine.name} />
      <ol class="steps">
        {machine.node && <li>Drain it, so that its pods and volumes move away with all their data.</li>}
        <li>
          Stop its daemon for good. Without systemd, run <code>rookery down</code>.
          <Command text="systemctl disable --now rookery" />
        </li>
        <li>
          Remove it here{machine.peer.self && ", in the console of another peer: this page comes from the one that stops"}.
        </li>
      </ol>
    </Dialog>
  );
}

function Removal({ machine: { name, peer }, onClose }: Props) {
  const fates = usePoll<Fate[]>(url`/rookery/v1/peers/${name}/removal`);
  const backups = usePoll<{ to?: string }>("/rookery/v1/backup-schedule").value?.to;
  const left = useStatus().value?.peers.filter((other) => other.name !== name).length;
  const [typed, setTyped] = useState("");
  const run = async () => {
    await remove(url`/rookery/v1/peers/${name}`);
    toast(`${name} is removed. Its key is refused from now on.`);
    go("#/machines");
  };
  return (
    <Dialog title={`Remove ${name}?`} onClose={onClose}
      action={{ label: "Remove", danger: true, run, disabled: typed.trim() !== name || !settled(fates) }}>
      <p>
        It can never come back as this peer{!peer?.witness && ", and its pods are replaced elsewhere"}. To use
        the machine again, wipe it with <code>rookery reset</code> and add it anew.
        If it was stolen, rotate the keys too.
      </p>
      {left === 2 && (
        <Note tone="warn" title="Two peers are left">
          With two, nothing is sure to fail over when one of them is lost. Add a third machine, or a witness.
        </Note>
      )}
      {backups?.startsWith(`${name}:`) &&
        <Note tone="warn" title="The site's backups are on it">Keep that disk, and choose another destination.</Note>}
      {!settled(fates) && <Loading />}
      {fates.failure && <Note tone="warn" title="It is not known which volumes are on it">{fates.failure.message}</Note>}
      {fates.value?.length === 0 && <Note tone="good">No volume lives on it.</Note>}
      <Items title="Its volumes"
        items={(fates.value ?? []).map((v) => ({ key: v.name, name: v.alias ?? v.claim ?? v.name, state: stateOf(v) }))} />
      <TypedName name={name} value={typed} onValue={setTyped} />
    </Dialog>
  );
}
