import { History } from "lucide-preact";
import * as kinds from "../api/kinds";
import { useList } from "../api/watch";
import { byText } from "../model/format";
import { useAlias } from "./claim-name";
import { Ago, StateMark } from "./marks";
import { Await, Empty } from "./notes";
import { Table } from "./table";

const timeOf = (event: kinds.Event) =>
  event.series?.lastObservedTime ?? event.lastTimestamp ?? event.eventTime ?? event.metadata.creationTimestamp;

/** Times are whole seconds. Within one, the revision tells which came later. */
const newestFirst = (a: kinds.Event, b: kinds.Event) =>
  byText(timeOf(b), timeOf(a)) || byText(b.metadata.resourceVersion, a.metadata.resourceVersion);

interface Props {
  namespace: string;
  about: (object: kinds.Event["involvedObject"]) => boolean;
  /** Only so many are shown. */
  most?: number;
}

/** The events of a namespace that are about chosen objects, the newest first. For a flush Card. */
export function Events({ namespace, about, most }: Props) {
  return (
    <Await live={useList(kinds.events, namespace)}>
      {(all) => (
        <Table label="Events" rowKey={(event) => event.metadata.uid}
          rows={all.filter((event) => about(event.involvedObject)).sort(newestFirst).slice(0, most)}
          empty={<Empty icon={History} title="No recent events">Events are kept for an hour.</Empty>}
          columns={[
            { title: "Reason", cell: (e) => <StateMark state={{ text: e.reason ?? "", tone: e.type === "Warning" ? "warn" : "idle" }} /> },
            { title: "Message", cell: (e) => <Message event={e} /> },
            { title: "When", numeric: true, cell: (e) => <Ago time={timeOf(e)} /> },
          ]} />
      )}
    </Await>
  );
}

function Message({ event: { message, series, count = series?.count ?? 1, involvedObject } }: { event: kinds.Event }) {
  const { kind = "", namespace = "", name = "" } = involvedObject, isClaim = kind === kinds.claims.kind;
  const alias = useAlias(isClaim ? namespace : "");
  return <><div>{message}</div><div class="soft small">{isClaim ? "Volume" : kind} {alias(name)}{count > 1 && `, ${count} times`}</div></>;
}
