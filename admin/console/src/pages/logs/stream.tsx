// The lines of a feed, and what changes how they are shown.

import { ArrowDownToLine, Clock, Download, WrapText } from "lucide-preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { count } from "../../model/format";
import { Button } from "../../ui/button";
import { download } from "../../ui/download";
import { Screen } from "../../ui/screen";
import { matcher } from "./ansi";
import type { Feed } from "./feed";
import { asText, type Line } from "./lines";
import { columnsFor } from "./row";
import { View } from "./view";

interface Props {
  feed: Feed;
  sought: string;
  /** Why there may be no lines. */
  nothing: string;
  /** The name of the download. */
  file: string;
}

export function Stream({ feed, sought, nothing, file }: Props) {
  const [times, setTimes] = useRemembered("rookery-log-times", innerWidth > 700);
  const [wrap, setWrap] = useRemembered("rookery-log-wrap", true);
  // While it does not follow, it shows the lines as they were: nothing moves under who reads or selects.
  const [held, setHeld] = useState<{ lines: readonly Line[]; received: number }>();
  // The search for which all lines are shown, and not only those that match.
  const [inContext, setInContext] = useState("");
  useEffect(() => { setInContext(""); }, [sought]);
  const { lines, received } = held ?? { lines: feed.lines.value, received: feed.received.value };
  const search = useMemo(() => matcher(sought), [sought]);
  const found = useMemo(() => (search ? lines.filter(({ text }) => search.test(text)) : lines), [lines, search]);
  const filtered = !!search && inContext !== sought;
  const origins = feed.origins.value;
  const follow = (on: boolean) => { setHeld(on ? undefined : { lines, received }); };
  const fresh = feed.received.value - received;
  const empty = lines.length > 0 ? "No line has this text." : feed.loading.value ? "Loading…" : nothing;
  const shown = filtered ? found : lines;
  return (
    <Screen>
      <div class="screen-bar">
        <span class="screen-status clip">
          {search && `${found.length.toLocaleString("en")} of `}{count(lines.length, "line")}
          {received > lines.length && "; older ones were dropped"}{fresh > 0 && ` · ${fresh.toLocaleString("en")} new`}
        </span>
        {search && !filtered && <Button small look="quiet" onClick={() => { setInContext(""); }}>Only matches</Button>}
        <Button small look="quiet" icon={ArrowDownToLine} pressed={!held} onClick={() => { follow(!!held); }}>Follow</Button>
        <Button small look="quiet" icon={Clock} label="Times" pressed={times} onClick={() => { setTimes(!times); }} />
        <Button small look="quiet" icon={WrapText} label="Wrap lines" pressed={wrap} onClick={() => { setWrap(!wrap); }} />
        <Button small look="quiet" icon={Download} label="Download" disabled={shown.length === 0}
          onClick={() => { download(file, asText(shown, origins.length > 1)); }} />
      </div>
      <View lines={shown} columns={columnsFor(origins, times ? lines[0]?.time : undefined)} wrap={wrap} search={search}
        following={!held} onFollow={follow}
        onContext={filtered ? () => { follow(false); setInContext(sought); } : undefined}>
        {empty}
      </View>
    </Screen>
  );
}

/** A setting that this browser keeps. */
function useRemembered(key: string, atFirst: boolean) {
  const [value, setValue] = useState(() => (localStorage.getItem(key) ?? String(atFirst)) === "true");
  const set = (to: boolean) => {
    localStorage.setItem(key, String(to));
    setValue(to);
  };
  return [value, set] as const;
}
