// All that the search can find for this user.

import { effect, signal } from "@preact/signals";
import { useEffect, useState } from "preact/hooks";
import { failureOf } from "../../api/client";
import { useRights } from "../../api/rights";
import { user } from "../../api/session";
import { holder } from "../../api/token";
import { namespace } from "../place";
import { navigation } from "../routes";
import { gather } from "./gather";
import { pageWords, subpages } from "./items";
import type { Item } from "./rank";

/** What was read last, by part. It is shown at once when the search opens again, until the new answer has come. */
const parts = signal<Record<string, Item[]>>({});

effect(() => {
  void holder.value;
  parts.value = {};
});

interface Everything {
  objects: Item[];
  loading: boolean;
  /** The parts that could not be read, each with the reason. */
  failures: [part: string, why: string][];
}

export function useObjects(): Everything {
  const [loading, setLoading] = useState(true);
  const [failures, setFailures] = useState<Everything["failures"]>([]);
  useEffect(() => {
    const who = user.peek(), stop = new AbortController();
    const all = Object.entries(who ? gather(who, stop.signal) : {}).map(([part, items]) => items.then(
      (found) => { if (!stop.signal.aborted) parts.value = { ...parts.peek(), [part]: found }; },
      (thrown: unknown) => { setFailures((before) => [...before, [part, failureOf(thrown).message]]); },
    ));
    void Promise.all(all).then(() => { setLoading(false); });
    return () => { stop.abort(); };
  }, []);
  const namespaces = (user.value?.namespaces ?? []).map((name): Item => ({ group: "Namespaces", name, href: "#/apps" }));
  return { objects: [...Object.values(parts.value).flat(), ...namespaces], loading, failures };
}

/** The pages that the navigation offers, and the pages within them. */
export function usePages(): { main: Item[]; within: Item[] } {
  const here = useRights(namespace.value), cluster = useRights("");
  const entries = navigation.flatMap((group) => group.entries).filter((entry) => entry.offered?.(here, cluster) ?? true);
  const offered = (route: string) =>
    entries.some((entry) => route.startsWith(`${entry.route}/`)) && (route !== "volumes/backups" || here.admin);
  return {
    main: entries.map(({ route, label }) => ({ group: "Pages", name: label, href: `#/${route}`, words: pageWords[route] })),
    within: subpages.filter(([route]) => offered(route))
      .map(([route, name, words]) => ({ group: "Pages", name, href: `#/${route}`, words })),
  };
}
