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

/** Whether the user may give an order that changes one of the services. A Source would take back all but a restart. */
export const isOffered = ({ rights, source }: ProjectState, services: Service[], order: Order) =>
  rights.may("create", kinds.pods, { subresource: order }) && (!source || order === "restart") &&
  services.some(({ verbs }) => verbs?.includes(order));

/**
 * Gives an order to some services, or to the whole project without any. It asks first, unless it only starts what was named.
 * `name` is what the user calls the services or the project.
 */
export async function give(order: Order, namespace: string, name: string, services?: string[]): Promise<void> {
  const run = () => { begin(namespace, name, order, { services }); };
  const starts = order === "stop" || (order === "start" && !services) ? [] : await wouldStart(namespace, order, services);
  const others = starts.filter((service) => !services?.includes(service));
  if (order === "start" && others.length === 0) {
    run();
    return;
  }
  const { label, effect } = orders[order];
  confirmThen({
    title: `${label} ${name}?`, action: label, danger: order === "stop", run,
    body: <><p>{effect}</p>{others.length > 0 && <p><strong>This also starts what does not run now: {others.join(", ")}.</strong></p>}</>,
  });
}

/** The buttons for the services of one row or page. */
export function OrderButtons({ project, services, small }: { project: ProjectState; services: Service[]; small?: boolean }) {
  const names = services.map(({ name }) => name), name = names.join(" + "), busy = isRunning(works.value.get(project.namespace));
  return (
    <>
      {(["start", "stop", "restart"] as const).map((order) => isOffered(project, services, order) && (
        <Button key={order} small={small} look={small ? "quiet" : undefined} icon={orders[order].icon} disabled={busy}
          label={`${orders[order].label} ${name}`} onClick={() => give(order, project.namespace, name, names)}>
          {orders[order].label}
        </Button>
      ))}
    </>
  );
}
