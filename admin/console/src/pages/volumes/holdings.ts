import { useEffect, useRef } from "preact/hooks";
import { useApplications } from "../../api/applications";
import * as kinds from "../../api/kinds";
import { settled, type Live } from "../../api/live";
import { refresh } from "../../api/poll";
import { useUsage, useVolumes } from "../../api/site";
import { useList } from "../../api/watch";
import { byText } from "../../model/format";
import { holding, type Holding } from "./model";

/**
 * The claims of a namespace, or of all, by name. With a failure, their volumes or their pods may be missing, so
 * nothing must be concluded from that.
 */
export function useHoldings(namespace: string): Live<Holding[]> {
  const claims = useList(kinds.claims, namespace);
  const volumes = useVolumes(namespace);
  const applications = useApplications(namespace);
  const usage = useUsage(namespace, { of: "volumes", since: "5m" }); // without btrfs, only this knows the use
  if (!claims.value || !settled(volumes) || !settled(applications)) return { failure: claims.failure };
  const byName = new Map(volumes.value?.map((v) => [v.name, v]));
  const measured = new Map(usage.value?.volumes?.map((s) => [`${s.namespace ?? ""}/${s.name}`, s.disk?.now]));
  const value = claims.value.map((claim) => holding(claim, byName.get(claim.spec?.volumeName ?? ""),
    applications.value ?? [], measured.get(`${claim.metadata.namespace ?? ""}/${claim.metadata.name}`) ?? undefined));
  value.sort((a, b) => byText(a.namespace, b.namespace) || byText(a.alias, b.alias));
  return { value, failure: claims.failure ?? volumes.failure ?? applications.failure };
}

/** One claim. Its value is null if there is none of that name. */
export function useHolding(namespace: string, name: string): Live<Holding | null> {
  const { value, failure } = useHoldings(namespace);
  return { value: value && (value.find((h) => h.name === name) ?? null), failure };
}

/** Asks for volumes and kept data soon after a claim was bound or deleted: they cannot be watched. */
export function usePromptAnswers(namespace: string): void {
  const bound = useList(kinds.claims, namespace).value?.map((claim) => claim.spec?.volumeName).join();
  const before = useRef(bound);
  useEffect(() => {
    const changed = before.current !== undefined && before.current !== bound;
    before.current = bound;
    const timers = changed ? [1000, 3000].map((ms) => setTimeout(refresh, ms)) : [];
    return () => { timers.forEach(clearTimeout); };
  }, [bound]);
}
