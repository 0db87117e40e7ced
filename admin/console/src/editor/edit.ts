// Saves an edit of a live object without undoing what others have changed.

import { Failure, failureOf } from "../api/client";
import { apiVersionOf, pathOf, type Kind } from "../api/kinds";
import { at, keysOf, same, textAt, type Fields } from "./json";
import { rebased } from "./merge";
import { current, write, type Written } from "./requests";
import { essence, lastApplied, without } from "./shown";

export interface Edit {
  kind: Kind;
  /** The object as it was when the user began, and their version of it. */
  base: object;
  edited: object;
}

/** An edit, made in the object as it is now. */
export interface Draft {
  live: Fields;
  body: Fields;
  /** The paths at which the edit replaces what somebody else has changed. */
  conflicts: string[];
  /** Whether somebody has changed more than the status since the user began. */
  overtaken: boolean;
}

const pathTo = ({ kind, base }: Edit) =>
  pathOf(kind, textAt(base, "metadata", "namespace"), textAt(base, "metadata", "name"));

async function draftOf(edit: Edit): Promise<Draft> {
  const { kind } = edit, live = await current(pathTo(edit));
  if (!live) throw new Failure(404, `This ${kind.kind} has been deleted meanwhile. Your version is still on the page.`);
  const typed = (object: object) => essence({ ...object, apiVersion: apiVersionOf(kind), kind: kind.kind });
  const { object, conflicts } = rebased(typed(edit.base), typed(edit.edited), typed(live));
  const annotations = {
    ...without(at(object, "metadata", "annotations")), [lastApplied]: at(live, "metadata", "annotations", lastApplied),
  };
  const bookkeeping = without(live.metadata, "managedFields", ...keysOf(essence(live).metadata));
  const body = { ...object, status: live.status, metadata: { ...bookkeeping, ...without(object.metadata), annotations } };
  return { live, body, conflicts, overtaken: !same(typed(edit.base), typed(live)) };
}

/** Writes unless the object has become another than `seen`. A controller that writes the status in between is waited out. */
async function send(edit: Edit, dryRun: boolean, seen?: Fields): Promise<(Draft & Written) | null> {
  for (let tries = 1; ; tries++) {
    const draft = await draftOf(edit);
    if (seen && !same(essence(seen), essence(draft.live))) return null;
    try {
      return { ...draft, ...(await write("PUT", pathTo(edit), draft.body, "console", dryRun)) };
    } catch (thrown) {
      if (failureOf(thrown).code !== 409 || tries === 5) throw thrown;
    }
  }
}

/** The dry run of an edit. */
export const preview = async (edit: Edit) => (await send(edit, true)) as Draft & Written;

/** Saves what a preview has shown. If the object has changed since, it saves nothing and returns false. */
export const save = async (edit: Edit, seen: Draft) => (await send(edit, false, seen.live)) !== null;
