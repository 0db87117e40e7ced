// Start, Stop and Restart, for a project or some of its services.

import { Play, RotateCw, Square } from "lucide-preact";
import * as kinds from "../../api/kinds";
import { Button } from "../../ui/button";
import { confirmThen } from "../../ui/confirm";
import type { Order, Service } from "./services";
import type { ProjectState } from "./state";
import { begin, isRunning, works, wouldStart } from "./work";

const orders = {
  start: { label: "Start", icon: Play, effect: "Its containers start with the files that they had." },
  stop: { label: "Stop", icon: Square, effect: "Its containers end. Their files, logs and addresses stay." },
  restart: { label: "Restart", icon: RotateCw, effect: "Its containers restart, and keep their files." },
};

/** Whether the user may give an order that changes one of the services. A Source would take a stop back. */
export const isOffered = ({ rights, source }: ProjectState, services: Service[], order: Order) =>
  rights.may("create", kinds.pods, { subresource: order }) && !(source && order === "stop") &&
  services.some(({ verbs }) => verbs?.includes(order));

/** Services, or a whole project. */
interface Target {
  namespace: string;
  /** What the user calls it. */
  name: string;
  /** Absent: the whole project. */
  services?: string[];
  /** The services that the user expects to start. By default those that are named. */
  expected?: string[];
}

/** Gives an order. It asks first, unless it only starts what the user expects. */
export async function give(order: Order, { namespace, name, services, expected = services }: Target): Promise<void> {
  if (isRunning(works.value.get(namespace))) throw new Error("The project is being changed: wait until that has ended.");
  const run = () => { begin(namespace, name, order, { services }); };
  const starts = order === "stop" ? [] : await wouldStart(namespace, order, services);
  const others = starts.filter((service) => !expected?.includes(service));
  if (order === "start" && others.length === 0) {
    run();
    return;
  }
  const { label, effect } = orders[order];
  confirmThen({
    title: `${label} ${name}?`, action: label, danger: order === "stop", run,
    body: <><p>{effect}</p><AlsoStarts services={others} /></>,
  });
}

export const AlsoStarts = ({ services }: { services: string[] }) =>
  services.length > 0 && <p><strong>This also starts what does not run now: {services.join(", ")}.</strong></p>;

/** The buttons for the services of one row or page. */
export function OrderButtons({ project, services, small }: { project: ProjectState; services: Service[]; small?: boolean }) {
  const names = services.map(({ name }) => name), name = names.join(" + "), busy = isRunning(works.value.get(project.namespace));
  return (
    <>
      {(["start", "stop", "restart"] as const).map((order) => isOffered(project, services, order) && (
        <Button key={order} small={small} look={small ? "quiet" : undefined} icon={orders[order].icon} disabled={busy}
          label={`${orders[order].label} ${name}`} onClick={() => give(order, { namespace: project.namespace, name, services: names })}>
          {orders[order].label}
        </Button>
      ))}
    </>
  );
}
