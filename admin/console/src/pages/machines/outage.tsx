// Warns before a machine is stopped that the quorum needs.

import { url } from "../../api/client";
import { usePoll } from "../../api/poll";
import { useStatus } from "../../api/site";
import { Note, Prose } from "../../ui/notes";

/** Cordoned machines count as stopped too. Only administrators see peers, and so this. */
export function QuorumWarning({ name }: { name: string }) {
  const isPeer = useStatus().value?.peers.some((peer) => peer.name === name);
  const text = usePoll<{ quorum?: string }>(isPeer ? url`/rookery/v1/outage?cordoned&peer=${name}` : null).value?.quorum;
  return text ? <Note tone="warn" title={`The quorum needs ${name}`}><Prose text={text} /></Note> : null;
}
