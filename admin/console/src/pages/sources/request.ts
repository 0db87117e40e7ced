// Requests to the leader, in a Source's annotation, and their answers, in its status.

import { Failure, merge, pause, read } from "../../api/client";
import { pathOf } from "../../api/kinds";
import { toast } from "../../ui/toast";
import { requestAnnotation, sources, sourceState, type Source } from "./model";

export interface Request {
  retry?: boolean;
  ignoreWindow?: boolean;
}

/** How long an answer is waited for, in milliseconds. A request stays in the Source until it has one. */
const patience = 20_000;

/** Leaves a request, in one write with a change of the spec, and says what the leader answers. */
export async function ask(namespace: string, name: string, request: Request, spec?: object): Promise<void> {
  const id = crypto.randomUUID();
  const annotations = { [requestAnnotation]: JSON.stringify({ id, ...request }) };
  await merge(pathOf(sources, namespace, name), { metadata: { annotations }, spec });
  await answer(namespace, name, id);
}

/** Says how the Source is once the leader has taken up a request. It throws if that was refused or replaced. */
export async function answer(namespace: string, name: string, id: string): Promise<void> {
  for (const end = Date.now() + patience; Date.now() < end; await pause(400)) {
    const source = await read<Source>(pathOf(sources, namespace, name));
    const said = source.status?.answer;
    if (said?.id === id) {
      if (said.refused) throw new Failure(409, said.refused);
      const { detail = "", tone } = sourceState(source);
      toast(`${name}: ${detail}`, tone === "bad" ? "warn" : "good");
      return;
    }
    if (!source.metadata.annotations?.[requestAnnotation]?.includes(id)) {
      throw new Failure(409, `Somebody else's request to ${name} has replaced this one. Look at it, and ask again.`);
    }
  }
  toast(`${name}: the leader has not taken up the request yet. It stays in the source until it does.`, "warn");
}
