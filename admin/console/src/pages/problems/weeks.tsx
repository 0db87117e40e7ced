import { peerTime } from "../../api/clock";
import { user } from "../../api/session";
import type { Problem } from "../../api/site";
import { count } from "../../model/format";
import { days, severityOf, tones } from "../../model/problems";
import "./problems.css";

/** As long as peers keep problems. */
const kept = 42;

/** A bar for each day of the last weeks, in the colour of its gravest problem. Days before `founded` are blank. */
export function Weeks({ history, founded }: { history: readonly Problem[]; founded: string | undefined }) {
  const all = days(history, kept, new Date(peerTime()));
  const troubled = all.filter((day) => day.problems.length > 0).length;
  const first = founded ? new Date(founded).setHours(0, 0, 0, 0) : 0;
  const none = user.value?.admin ? "No problems" : "No problems that you can see";
  const summary = troubled ? `${count(history.length, "problem")} on ${count(troubled, "day")}` : none;
  return (
    <div class="weeks">
      <div class="weeks-bars" role="img" aria-label={`${summary} in the last six weeks`}>
        {all.map(({ start, problems }) => (
          <span key={start.getTime()} class={problems[0] ? tones[severityOf(problems[0])] : start.getTime() < first ? "" : "good"}
            title={`${start.toLocaleDateString(undefined, { dateStyle: "medium" })}: ${count(problems.length, "problem")}`} />
        ))}
      </div>
      <div class="row apart soft small" aria-hidden><span>Six weeks ago</span><span>{summary}</span><span>Today</span></div>
    </div>
  );
}
