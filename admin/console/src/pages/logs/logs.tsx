// The logs of some pods as one stream.

import { History, Lock } from "lucide-preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { peersAway } from "../../api/session";
import { byText, count } from "../../model/format";
import { Button } from "../../ui/button";
import { SelectField } from "../../ui/form";
import { Empty, Loading, Note } from "../../ui/notes";
import { Filter } from "../../ui/table";
import { containerNames, mostStreams, targetsOf, whyNone, type Choice } from "./containers";
import { Feed } from "./feed";
import { Stream } from "./stream";
import "./logs.css";

interface Props {
  /** Of one namespace. The lines of a pod stay when it is no longer among them. */
  pods: readonly kinds.Pod[];
  /** What the downloaded file is called, without its ending. */
  name: string;
  /** What is chosen at first. */
  initial?: Partial<Choice>;
}

const tails = [["1000", "Last 1,000 lines"], ["10000", "Last 10,000 lines"], ["100000", "Last 100,000 lines"]] as const;

export function Logs({ pods, name, initial }: Props) {
  const [choice, setChoice] = useState<Choice>({ pod: "", container: "", previous: false, ...initial });
  const [tail, setTail] = useState<string>(tails[0][0]);
  const [sought, setSought] = useState("");
  const rights = useRights(pods[0]?.metadata.namespace ?? "");
  const readable = pods.filter((pod) => rights.may("get", kinds.pods, { subresource: "log", name: pod.metadata.name }));
  const targets = targetsOf(readable, choice);
  const feed = useFeed(choice, Number(tail));
  const followed = JSON.stringify(targets);
  // eslint-disable-next-line react-hooks/exhaustive-deps -- followed stands for targets
  useEffect(() => { feed.follow(targets); }, [feed, followed]);

  if (pods.length > 0 && readable.length === 0 && feed.received.value === 0) {
    if (!rights.known) return <Loading />;
    return <Empty icon={Lock} title="Your role does not allow this">Reading logs needs <code>get pods/log</code>.</Empty>;
  }
  const choose = (change: Partial<Choice>) => { setChoice({ ...choice, ...change }); };
  const nothing = targets.length === 0 ? whyNone(pods, choice) : "Nothing has been written yet.";
  return (
    <div class="logs stack tight">
      <div class="row logs-choices">
        <Filter label="Search the log" value={sought} onValue={setSought} />
        <Chooser what="Pod" among={pods.map((pod) => pod.metadata.name).sort(byText)} value={choice.pod}
          onValue={(pod) => { choose({ pod }); }} />
        <Chooser what="Container" among={containerNames(pods)} value={choice.container}
          onValue={(container) => { choose({ container }); }} />
        <SelectField bare label="How far back" options={tails} value={tail} onValue={setTail} />
        {(choice.previous || targetsOf(readable, { ...choice, previous: true }).length > 0) && (
          <Button icon={History} pressed={choice.previous} onClick={() => { choose({ previous: !choice.previous }); }}>
            Before the last restart
          </Button>
        )}
      </div>
      {targets.length > mostStreams && (
        <Note tone="warn">
          These are the logs of {mostStreams} of {targets.length} containers. Choose a pod or a container to see others.
        </Note>
      )}
      <Failures feed={feed} pods={pods} />
      <Stream key={JSON.stringify([choice, tail])} {...{ feed, sought, nothing }}
        file={`${choice.pod || name}${choice.previous ? "-previous" : ""}.log`} />
    </div>
  );
}

/** A feed that lasts as long as the choice. */
function useFeed({ pod, container, previous }: Choice, tail: number): Feed {
  // eslint-disable-next-line react-hooks/exhaustive-deps -- another pod or container begins without lines
  const feed = useMemo(() => new Feed({ tail, previous }), [pod, container, previous, tail]);
  useEffect(() => () => { feed.follow([]); }, [feed]);
  return feed;
}

function Chooser({ what, among, ...field }: { what: string; among: string[]; value: string; onValue: (v: string) => void }) {
  if (among.length < 2 && !field.value) return null;
  const all = ["", `All ${what.toLowerCase()}s`] as const;
  return <SelectField bare label={what} options={[all, ...new Set([...among, field.value].filter(Boolean))]} {...field} />;
}

function Failures({ feed, pods }: { feed: Feed; pods: Props["pods"] }) {
  const [first, ...others] = feed.failures.value;
  if (!first) return null;
  const more = others.length > 0 ? ` and ${count(others.length, "other")}` : "";
  const machine = pods.find(({ metadata }) => metadata.name === first.target.pod)?.spec?.nodeName ?? "";
  return (
    <Note tone="warn" title={`The log of ${first.target.pod}${more} cannot be read. Trying again…`}>
      {peersAway().includes(machine) ? `Its machine ${machine} does not answer.` : first.failure.message}
    </Note>
  );
}
