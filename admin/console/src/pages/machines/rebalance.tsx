// Spreads pods evenly: first the plan, then its progress. The leader makes the moves, so the tab may be closed.

import { ArrowRight, Scale } from "lucide-preact";
import { post, remove, url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { usePoll } from "../../api/poll";
import { useRights, type Rights } from "../../api/rights";
import { count } from "../../model/format";
import type { State } from "../../model/pods";
import { Button } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import { Meter, StateMark } from "../../ui/marks";
import { Await, Empty, Note, Prose } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Name, Table } from "../../ui/table";

/** The types follow those of package rebalance. */
interface Move {
  namespace: string;
  pod: string;
  uid: string;
  workload: string;
  from: string;
  to: string;
  stops?: string;
  manual?: string;
}

type Result = Move & { outcome: "moved" | "skipped" | "failed"; why?: string };

interface Request {
  id: string;
  moves?: Move[];
  results?: Result[];
  accepted?: boolean;
  cancelled?: boolean;
}

interface Rebalancing {
  running: boolean;
  moves: Move[];
  stays?: { namespace: string; pod: string; node: string; why: string }[];
  active?: Move & { asked?: boolean; undo?: boolean };
  request?: Request;
  failures?: Result[];
}

const path = "/rookery/v1/rebalance";

export const mayRebalance = ({ may }: Rights) => may("update", kinds.configMaps, { name: "rookery-rebalance" });

export function Rebalance() {
  const live = usePoll<Rebalancing>(path, 3);
  const may = mayRebalance(useRights("kube-system"));
  return (
    <>
      <PageHeader title="Rebalance" above={[["Machines", "#/machines"]]}>
        Spreads pods evenly, one at a time. Unlike automatic rebalancing, it also moves pods that have to stop for it.
      </PageHeader>
      <Await live={live}>
        {(now) => (
          <>
            {now.active && !now.active.asked && (
              <Note tone="busy">
                Pod {now.active.namespace}/{now.active.pod} is moving from {now.active.from} to {now.active.to} now.
              </Note>
            )}
            {!now.running && <Plan plan={now} may={may} />}
            {now.request && <Progress now={now} request={now.request} may={may} />}
          </>
        )}
      </Await>
    </>
  );
}

function planned({ stops, manual }: Move): State {
  const detail = [stops, manual].filter(Boolean).join("; ");
  return stops ? { text: "Stops meanwhile", tone: "warn", detail } : { text: "Keeps serving", tone: "good", detail };
}

function Plan({ plan: { moves, stays = [], failures = [] }, may }: { plan: Rebalancing; may: boolean }) {
  const stopping = moves.filter((move) => move.stops).length;
  const ask = () => {
    confirmThen({
      title: `Move ${count(moves.length, "pod")}?`,
      action: "Move",
      body: stopping > 0 ? `${stopping} of them will stop meanwhile.` : "Each one's successor is Ready before it ends.",
      run: () => post(path, { moves: moves.map(({ uid, to }) => ({ uid, to })) }),
    });
  };
  return (
    <>
      {failures.map((failure) => (
        <Note key={failure.uid} tone="warn"
          title={`A move of ${failure.workload} in ${failure.namespace} to ${failure.to} has failed lately`}>
          {failure.why}
        </Note>
      ))}
      <Card title="Plan" flush
        actions={may && moves.length > 0 &&
          <Button look="primary" onClick={ask}>Move {count(moves.length, "pod")}…</Button>}>
        {moves.length > 0 ? <Moves label="Plan" rows={moves.map((move) => [move, planned(move)])} /> : (
          <Empty icon={Scale} title={stays.length > 0 ? "No pod can move" : "Nothing has to move"}>
            {stays.length === 0 && "The pods are spread evenly over the machines that take pods."}
          </Empty>
        )}
      </Card>
      {stays.length > 0 && (
        <Card title="Pods that have to stay" flush>
          <Table label="Pods that have to stay" rows={stays}
            rowKey={(stay) => `${stay.namespace}/${stay.pod}`} empty={null} columns={[
            { title: "Pod", cell: (stay) => <Name sub={stay.namespace}>{stay.pod}</Name> },
            { title: "On", cell: (stay) => stay.node },
            { title: "Why", cell: (stay) => <Prose text={stay.why} /> },
          ]} />
        </Card>
      )}
    </>
  );
}

const outcomes = {
  moved: { text: "Moved", tone: "good" },
  skipped: { text: "Left out", tone: "idle" },
  failed: { text: "Failed", tone: "bad" },
} as const;

function Progress({ now: { running, active }, request, may }: { now: Rebalancing; request: Request; may: boolean }) {
  const { id, results = [], moves = [], accepted, cancelled } = request;
  const rows = [
    ...results.map((result): Row => [result, { ...outcomes[result.outcome], detail: result.why }]),
    ...(active?.asked ? [[active, { text: active.undo ? "Going back" : "Moving", tone: "busy" }] satisfies Row] : []),
    ...moves.map((move): Row => [move, { text: "Waits", tone: "idle" }]),
  ];
  if (rows.length === 0) return null;
  const callOff = () => remove(url`/rookery/v1/rebalance/${id}`);
  const text = `${results.length} of ${count(rows.length, "move")} done`;
  return (
    <Card title={running ? "Moving pods" : "The last rebalancing"} flush
      actions={may && running && !cancelled && <Button small onClick={callOff}>Cancel the rest</Button>}>
      {running && (
        <div class="stack tight card-body">
          <strong>{text}</strong>
          <Meter label="Progress of the moves" value={results.length} max={rows.length} text={text} tone="busy" />
          <p class="soft small">
            {cancelled ? "It is cancelled. A pod that has stopped already completes its move."
              : accepted ? "It goes on if you close this page."
                : "It waits for the leader. If that lasts, there is no quorum."}
          </p>
        </div>
      )}
      <Moves label="Moves" rows={rows} />
    </Card>
  );
}

type Row = [Move, State];

function Moves({ label, rows }: { label: string; rows: Row[] }) {
  return (
    <Table label={label} rows={rows} rowKey={([move]) => move.uid} empty={null} columns={[
      { title: "Pod", cell: ([move]) => <Name sub={move.namespace}>{move.pod}</Name> },
      { title: "Move", cell: ([{ from, to }]) =>
        <span class="number">{from} <ArrowRight size={13} role="img" aria-label="to" /> {to}</span> },
      {
        title: "State",
        cell: ([, state]) =>
          <><StateMark state={state} />{state.detail && <p class="soft small"><Prose text={state.detail} /></p>}</>,
      },
    ]} />
  );
}
