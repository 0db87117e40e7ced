import { place } from "../../frame/place";
import type { PageProps } from "../../frame/routes";
import { Logs } from "./logs";
import { PodPage } from "./pod-page";

/** #/logs/NAMESPACE/POD[?container=NAME][&previous] */
export function PodLogs({ parts }: PageProps) {
  const { query } = place.value;
  const initial = { container: query.get("container") ?? "", previous: query.has("previous") };
  return (
    <PodPage parts={parts} tab="logs">
      {(pod) => <Logs key={String(query)} pods={pod ? [pod] : []} name={parts[1] ?? ""} initial={initial} />}
    </PodPage>
  );
}
