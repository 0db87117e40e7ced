// The site at a glance. A user who is no administrator sees the part that is about their namespace.

import { useApplications } from "../../api/applications";
import { useFounded, useProblemHistory, useProblems, useStatus, type Problem } from "../../api/site";
import { user } from "../../api/session";
import { namespace } from "../../frame/place";
import { needsAttention, type Application } from "../../model/applications";
import { count } from "../../model/format";
import { byCause, within } from "../../model/problems";
import { ButtonLink } from "../../ui/button";
import { Await, Note } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { ApplicationTable, DeployButton, NoApplications } from "../applications";
import { ProblemList } from "../problems/list";
import { Weeks } from "../problems/weeks";
import { MachineCards } from "./machines";
import { Summary } from "./summary";
import "./overview.css";

/** How many problems and applications this page lists. */
const mostProblems = 4, mostApplications = 8;

export function Overview() {
  const chosen = namespace.value;
  const status = useStatus(), found = useProblems(chosen), applications = useApplications(chosen, true);
  const problems = found.value && (found.value.problems ?? []);
  return (
    <>
      <PageHeader title="Overview" actions={<DeployButton />} />
      {found.failure && found.failure.code !== 0 && <Note tone="warn" title="Problems cannot be read">{found.failure.message}</Note>}
      <Summary status={status.value} problems={problems} applications={applications.value} />
      {!!problems?.length && <Problems problems={problems} />}
      {status.value?.remarks?.some(({ id }) => id === "backup/none") && (
        <Note tone="idle" title="Your data has no scheduled backup"
          action={<ButtonLink href="#/volumes/backups">Set up backups</ButtonLink>} />
      )}
      {user.value?.admin && status.value && <MachineCards status={status.value} />}
      <Card title="Applications" flush actions={!!applications.value?.length && <a href="#/apps">All {applications.value.length}</a>}>
        <div aria-busy={applications.partial}>
          <Await live={applications}>
            {(all) => (all.length > 0 ? <ApplicationTable brief applications={foremost(all)} /> : <NoApplications />)}
          </Await>
        </div>
      </Card>
      <LastWeeks />
    </>
  );
}

/** Those that need attention, then those that can be opened in a browser. */
function foremost(all: Application[]): Application[] {
  const rank = (app: Application) => (needsAttention(app) ? 0 : app.addresses.some((a) => a.link) ? 1 : 2);
  return all.toSorted((a, b) => rank(a) - rank(b)).slice(0, mostApplications);
}

function Problems({ problems }: { problems: Problem[] }) {
  const more = problems.length - mostProblems;
  return (
    <Card title="Problems" flush actions={more > 0 && <a href="#/problems">{count(more, "more problem")}</a>}>
      <ProblemList problems={byCause(problems).slice(0, mostProblems)} />
    </Card>
  );
}

function LastWeeks() {
  const history = useProblemHistory(namespace.value).value, founded = useFounded(namespace.value);
  if (history === undefined) return null;
  return (
    <Card title="The last six weeks" actions={<a href="#/problems">Past problems</a>}>
      <Weeks history={within(namespace.value, history ?? [])} founded={founded} />
    </Card>
  );
}
