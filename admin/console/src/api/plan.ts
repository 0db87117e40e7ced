// Dry runs of the routes of /rookery/v1.

import { useEffect, useState } from "preact/hooks";
import { failureOf, read } from "./client";
import type { Live } from "./live";

/** So many milliseconds pass before a dry run, in which the user may go on typing. */
const typing = 250;

/**
 * The answer to a dry run of a request; a null body asks for none. It is never that of an earlier body, and is not
 * shared or kept: what the user agrees to must be new. Another `attempt` asks again.
 */
export function usePlan<T>(path: string, request: object | null, attempt = 0): Live<T> {
  const body = request && JSON.stringify({ ...request, dryRun: true }), key = [path, body, attempt].join();
  const [answer, setAnswer] = useState<Live<T> & { to?: string }>({});
  useEffect(() => {
    if (body === null) return;
    const stop = new AbortController();
    const settle = (live: Live<T>) => { if (!stop.signal.aborted) setAnswer({ ...live, to: key }); };
    const timer = setTimeout(() => {
      read<T>(path, { method: "POST", body, signal: stop.signal }).then(
        (value) => { settle({ value }); },
        (thrown: unknown) => { settle({ failure: failureOf(thrown) }); },
      );
    }, typing);
    return () => { clearTimeout(timer); stop.abort(); };
  }, [path, body, key]);
  return body !== null && answer.to === key ? answer : {};
}
