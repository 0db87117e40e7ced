// Routes of /rookery/v1 that administrators have for the whole site, and other users for each namespace.

import { Failure, failureOf, read, url } from "./client";
import type { Live } from "./live";
import { usePoll, useRepeated } from "./poll";
import { user } from "./session";

export interface Scoped<T> {
  /** Below /rookery/v1/, and below namespaces/NAME/ there; null asks for nothing. */
  route: string | null;
  /** The administrators' route, if it is another. */
  ofSite?: string;
  seconds?: number;
  /** Makes one answer of those of several namespaces. */
  join: (answers: [T, ...T[]]) => T;
}

/**
 * An administrator gets the site's answer. Others get that of the namespace; if it is empty, that of all of theirs,
 * which takes a request for each.
 */
export function useScoped<T>(namespace: string, { route, ofSite, seconds = 5, join }: Scoped<T>): Live<T> {
  const { admin = false, namespaces = [] } = user.value ?? {};
  const pathIn = (name: string) => url`/rookery/v1/namespaces/${name}/` + (route ?? "");
  const several = route !== null && !admin && !namespace;
  const path = route === null || several ? null : admin ? `/rookery/v1/${ofSite ?? route}` : pathIn(namespace);
  const one = usePoll<T>(path, seconds);
  const all = useRepeated(several ? `all ${route} ${namespaces.join()}` : null, 2 * seconds, async (signal) => {
    const answers = await Promise.all(namespaces.map((name) => read<T>(pathIn(name), { signal }).catch(unlessDeleted)));
    const [first, ...more] = answers.filter((answer) => answer !== undefined);
    if (first === undefined) throw new Failure(403, "Choose a namespace in which you have a role.");
    return join([first, ...more]);
  });
  return several ? all : one;
}

function unlessDeleted(thrown: unknown): undefined {
  if (failureOf(thrown).code !== 404) throw thrown;
}
