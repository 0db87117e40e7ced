// The services of a project, with the states that the peer has derived for them.

import { useEffect } from "preact/hooks";
import { useApplications } from "../../api/applications";
import { url } from "../../api/client";
import { refreshPath, usePoll } from "../../api/poll";
import type { Application } from "../../model/applications";
import type { State } from "../../model/pods";

/** The states of package api/container. */
const states = {
  "removing": { text: "Being removed", tone: "busy" },
  "unknown": { text: "Unknown", tone: "warn" },
  "restarting": { text: "Crashing", tone: "bad" },
  "failed": { text: "Failed", tone: "bad" },
  "blocked": { text: "Does not start", tone: "bad" },
  "unhealthy": { text: "Unhealthy", tone: "warn" },
  "stopping": { text: "Stopping", tone: "busy" },
  "paused": { text: "Paused", tone: "idle" },
  "stopped": { text: "Stopped", tone: "idle" },
  "partly-stopped": { text: "Partly stopped", tone: "good" },
  "update-failed": { text: "Update failed", tone: "warn" },
  "updating": { text: "Updating", tone: "busy" },
  "completed": { text: "Completed", tone: "idle" },
  "starting": { text: "Starting", tone: "busy" },
  "running": { text: "Running", tone: "good" },
} satisfies Record<string, State>;

export type Order = "start" | "stop" | "restart";

export interface Container {
  name: string;
  image: string;
  /** The column STATUS of `compose ps`. */
  status: string;
  runs?: boolean;
  peer?: string;
  pod?: string;
  /** Its name in the pod. */
  container: string;
}

export interface Service {
  name: string;
  /** The object that runs it. */
  kind: string;
  workload: string;
  state: keyof typeof states;
  reason?: string;
  /** The orders that would change it. */
  verbs?: Order[];
  containers?: Container[];
}

export const routeOf = (namespace: string) => url`/rookery/v1/namespaces/${namespace}/compose/services`;

/** The milliseconds in which a burst of changes ends. */
const settling = 200;

/** The list cannot be watched, so it is read again whenever an object of the namespace changes. */
export function useServices(namespace: string) {
  const path = routeOf(namespace), objects = useApplications(namespace).value;
  useEffect(() => {
    const timer = setTimeout(() => { if (!document.hidden) refreshPath(path); }, settling);
    return () => { clearTimeout(timer); };
  }, [path, objects]);
  return usePoll<Service[]>(path);
}

export const runsIn = (app: Pick<Application, "kind" | "name">) => (service: Service) =>
  service.kind === app.kind && service.workload === app.name;

export const stateOf = ({ state, reason }: Service): State => ({ ...states[state], detail: reason });

/** The state of the service that needs attention most. */
export function overall(services: Service[]): State {
  const [only, ...more] = services;
  if (!only) return { text: "Down", tone: "idle" };
  if (more.length === 0) return stateOf(only);
  for (const tone of ["bad", "warn", "busy"] as const) {
    const worst = services.find(({ state }) => states[state].tone === tone);
    if (worst) return { ...stateOf(worst), text: `${tone === "busy" ? "" : `${worst.name}: `}${states[worst.state].text}` };
  }
  if (!services.some(({ state }) => states[state].tone === "good")) return states.stopped;
  return services.some(isHalted) ? { ...states["partly-stopped"], tone: "warn" } : states.running;
}

export const isHalted = ({ state }: Service) => ["stopped", "partly-stopped", "paused"].includes(state);
