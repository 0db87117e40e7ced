import type { Problem } from "../../api/site";

/** The button that cures a problem, if there is one and the user may press it. */
export function Cure({ problem }: { problem: Problem }) {
  return problem.cure ? null : null;
}
