// What is wrong now, what is worth knowing, and what was wrong in the last weeks.

import { CircleCheck, History, TriangleAlert } from "lucide-preact";
import { useState } from "preact/hooks";
import { peerTime } from "../../api/clock";
import { useFounded, useProblemHistory, useProblems, type Problem } from "../../api/site";
import { namespace } from "../../frame/place";
import { duration, moment } from "../../model/format";
import { severityOf, tones, within } from "../../model/problems";
import { Badge } from "../../ui/marks";
import { Await, Empty, Prose } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Filter, matches, Table } from "../../ui/table";
import { calledBy, noProblems, ObjectLink, ProblemList } from "./list";
import { Weeks } from "./weeks";

export function Problems() {
  const chosen = namespace.value, none = noProblems(chosen);
  return (
    <>
      <PageHeader title="Problems">What is not as declared, or would not survive the loss of a machine.</PageHeader>
      <Await live={useProblems(chosen)}>
        {(found) => {
          const problems = within(chosen, found.problems), remarks = within(chosen, found.remarks);
          const elsewhere = (found.problems?.length ?? 0) - problems.length;
          return (
            <>
              <Card title="Now" flush actions={elsewhere > 0 && <span class="soft">{elsewhere} more in other namespaces</span>}>
                <ProblemList stories problems={problems} />
                {problems.length === 0 && <Empty icon={none.good ? CircleCheck : TriangleAlert} title={none.title}>{none.caveat}</Empty>}
              </Card>
              {remarks.length > 0 && <Card title="Worth knowing" flush><ProblemList problems={remarks} /></Card>}
            </>
          );
        }}
      </Await>
      <Past namespace={chosen} />
    </>
  );
}

const lasted = ({ since = "", ended }: Problem) => ((ended ? Date.parse(ended) : peerTime()) - Date.parse(since)) / 1000;

function Past({ namespace }: { namespace: string }) {
  const [filter, setFilter] = useState("");
  const founded = useFounded(namespace), { caveat } = noProblems(namespace);
  return (
    <Card title="The last six weeks" flush actions={<Filter label="Filter past problems" value={filter} onValue={setFilter} />}>
      <Await live={useProblemHistory(namespace)}>
        {(all) => {
          const history = within(namespace, all ?? []);
          return (
            <>
              <div class="card-body"><Weeks history={history} founded={founded} /></div>
              <Table label="Past problems" rowKey={(p) => `${p.id ?? p.what} ${p.since ?? ""}`}
                rows={history.filter((p) => p.ended && matches(filter, p.what, p.story, p.id, severityOf(p))).reverse()}
                empty={<Empty icon={History} title={filter ? "No past problem matches" : "No problem has come and gone"}>{caveat}</Empty>}
                columns={[
                  { title: "Problem", cell: (p) => <Prose text={p.story ?? (p.cause ? `As a result: ${p.what}` : p.what)} /> },
                  { title: "Severity", sort: severityOf, cell: (p) => <Badge tone={tones[severityOf(p)]}>{severityOf(p)}</Badge> },
                  { title: "Object", cell: (p) => <ObjectLink object={p.object} called={calledBy(p)} /> },
                  { title: "Began", numeric: true, sort: (p) => p.since ?? "", cell: (p) => p.since && moment(p.since) },
                  { title: "Lasted", numeric: true, sort: lasted, cell: (p) => duration(lasted(p)) },
                ]} />
            </>
          );
        }}
      </Await>
    </Card>
  );
}
