import { useMemo } from "preact/hooks";
import { applications, stallsIn, withStall, type Application } from "../model/applications";
import { doubted } from "../model/pods";
import { noQuorum } from "./heartbeat";
import * as kinds from "./kinds";
import { settled, type Live } from "./live";
import { peersAway } from "./session";
import { useProblems } from "./site";
import { useList } from "./watch";

/**
 * The applications of a namespace, or of all, by namespace and name. A kind that the user may not list is left out.
 *
 * Pods are most of what has to be read. With `early` it does not wait for them while all machines answer: the value is
 * then `partial` at first, with the states that the workloads themselves report.
 */
export function useApplications(namespace: string | null, early = false): Live<Application[]> & { partial?: boolean } {
  const lists = [
    useList(kinds.pods, namespace), useList(kinds.deployments, namespace), useList(kinds.replicaSets, namespace),
    useList(kinds.statefulSets, namespace), useList(kinds.daemonSets, namespace), useList(kinds.cronJobs, namespace),
    useList(kinds.jobs, namespace), useList(kinds.services, namespace), useList(kinds.ingresses, namespace),
    useList(kinds.httpRoutes, namespace),
  ] as const;
  const away = peersAway(), leaderless = noQuorum.value, stalls = stallsIn(useProblems(namespace).value?.problems);
  return useMemo(() => {
    const failure = lists.map((list) => list.failure).find((f) => f && f.code !== 403 && f.code !== 404);
    const partial = !settled(lists[0]);
    if (!lists.slice(1).every(settled) || (partial && (!early || away.length > 0))) return { failure };
    if (lists.every((list) => !list.value)) return { failure: failure ?? lists[0].failure };
    const [pods, deployments, replicaSets, statefulSets, daemonSets, cronJobs, jobs, services, ingresses, routes] = lists;
    const workloads = [deployments, replicaSets, statefulSets, daemonSets, cronJobs, jobs];
    const value = applications({
      workloads: workloads.flatMap<Application["object"]>((list) => list.value ?? [])
        .concat(pods.value?.map((pod) => doubted(pod, away, leaderless)) ?? []),
      services: services.value ?? [], ingresses: ingresses.value ?? [], routes: routes.value ?? [], host: location.hostname,
    }).map((app) => withStall(app, stalls));
    return partial && value.length === 0 ? { failure } : { value, failure, partial };
    // eslint-disable-next-line react-hooks/exhaustive-deps -- these stand for the lists, away and stalls
  }, [...lists, away.join(), leaderless, JSON.stringify(stalls), early]);
}
