// Which tasks a page shows.

import type { Task } from "./types";

/** For so many milliseconds a success is shown. */
const fresh = 10 * 60_000;

/**
 * Tasks that run, and those with an error or notes, which stay until they are dismissed. Of the recent successes, all that
 * somebody at the page may have waited for, and the one that ended last. `past` are the IDs of the tasks that had ended when the
 * page was opened.
 */
export function news(tasks: readonly Task[], past: readonly string[], now: number): Task[] {
  const last = Math.max(...tasks.map(({ ended }) => (ended ? Date.parse(ended) : 0)));
  return tasks.filter(({ id, ended, error, notes }) => !ended || !!error || !!notes ||
    (now - Date.parse(ended) < fresh && (!past.includes(id) || Date.parse(ended) === last)));
}
