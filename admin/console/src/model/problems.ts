// Problems, put in order for a person.

import type { Problem, Severity } from "../api/site";
import type { Tone } from "./pods";

export const severityOf = (problem: Problem): Severity => problem.severity ?? "warning";

export const tones: Record<Severity, Tone> = { critical: "bad", warning: "warn", remark: "idle" };

const ranks: Record<Severity, number> = { critical: 0, warning: 1, remark: 2 };

export const gravestFirst = (problems: readonly Problem[]) =>
  [...problems].sort((a, b) => ranks[severityOf(a)] - ranks[severityOf(b)]);

/** The gravest first, but each cause right before its consequences. */
export function byCause(problems: readonly Problem[]): Problem[] {
  const sorted = gravestFirst(problems);
  const causes = new Set(sorted.map((problem) => causeOf(problem, sorted) ?? problem));
  return [...causes].flatMap((cause) => [cause, ...sorted.filter((problem) => causeOf(problem, [cause]))]);
}

export const causeOf = ({ cause }: Problem, among: readonly Problem[]) => (cause ? among.find(({ id }) => id === cause) : undefined);

/** Those of a namespace and those of no namespace, which concern every one; all if it is empty. */
export const within = (namespace: string, problems: readonly Problem[] = []) =>
  problems.filter(({ object }) => !namespace || !object?.namespace || object.namespace === namespace);

export interface Day {
  /** Midnight in the browser's zone. */
  start: Date;
  /** Those that lasted into the day, the gravest first. */
  problems: Problem[];
}

/** So many days, the last of which is that of `now`. */
export function days(history: readonly Problem[], count: number, now: Date): Day[] {
  const midnight = (back: number) => new Date(now.getFullYear(), now.getMonth(), now.getDate() - back);
  return Array.from({ length: count }, (_, i) => {
    const start = midnight(count - 1 - i), end = midnight(count - 2 - i);
    const lasted = ({ since, ended }: Problem) => !!since && new Date(since) < end && (!ended || new Date(ended) >= start);
    return { start, problems: gravestFirst(history.filter(lasted)) };
  });
}
