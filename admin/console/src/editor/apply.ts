// Applies a manifest as `kubectl apply` does, but only after every object has passed a dry run.

import { Failure, failureOf, pause } from "../api/client";
import { pathOf, type Kind } from "../api/kinds";
import { discover } from "./discovery";
import { at, same, type Fields } from "./json";
import type { Manifest } from "./manifest";
import { current, write, type Written } from "./requests";
import { essence } from "./shown";
import { bodyOf, kindOf, needs, stepsOf, type Step } from "./steps";

const manager = "kubectl-client-side-apply";

export const changes = ({ live, after }: Step) => !live || !after || !same(essence(live), essence(after));

/** The steps of a manifest after their dry runs. `createOnly` is asked for each object, by its index. */
export async function plan(objects: Manifest[], namespace: string, createOnly: (index: number) => boolean): Promise<Step[]> {
  const steps = stepsOf(objects, namespace, await discover()).map((step, i): Step => ({ ...step, createOnly: createOnly(i) }));
  const sound = steps.filter((step) => !step.failure);
  const codes = new Map<Step, number>();
  await each(sound, async (step) => { codes.set(step, await check(step)); });
  await each(sound.filter((step) => step.failure), async (step) => {
    const refusedAsInvalid = [400, 422].includes(codes.get(step) ?? 0);
    step.awaits = steps.filter((other) => other !== step && needs(step.manifest, other.manifest) &&
      (other.ref.kind === "CustomResourceDefinition" ? changes(other) : !other.live && !refusedAsInvalid));
    if (step.awaits.length === 0) return;
    if (refusedAsInvalid) step.warnings = [`The definition that is in the cluster now refuses it: ${step.failure ?? ""}`];
    step.failure = await validateElsewhere(step);
  });
  return steps;
}

/** Works on some at a time, so that a long manifest is quick and does not flood the peer. */
async function each<T>(items: T[], work: (item: T) => Promise<void>): Promise<void> {
  const left = items.values();
  await Promise.all(Array.from({ length: 6 }, async () => { for (const item of left) await work(item); }));
}

function servedKind({ kind, manifest }: Step): Kind {
  if (!kind) throw new Failure(404, `The cluster does not serve ${manifest.kind} in ${manifest.apiVersion}.`);
  return kind;
}

const pathTo = (step: Step) => pathOf(servedKind(step), step.ref.namespace, step.ref.name);

/** Merges the manifest into the object as it is now, and again if a controller writes in between. */
async function send(step: Step, dryRun: boolean): Promise<Written> {
  for (let tries = 1; ; tries++) {
    const live = (step.live = await current(pathTo(step)));
    if (live && step.createOnly) {
      if (step.ref.kind === "Namespace") return { object: live, warnings: [] };
      throw new Failure(409, "It exists already. Choose another name, or delete it first.");
    }
    const [method, path] = live
      ? ["PUT" as const, pathTo(step)]
      : ["POST" as const, pathOf(servedKind(step), step.ref.namespace)];
    try {
      return await write(method, path, bodyOf(step.manifest, live), manager, dryRun);
    } catch (thrown) {
      if (failureOf(thrown).code !== 409) throw thrown;
      if (step.manifest.metadata.resourceVersion ?? step.manifest.metadata.uid) throw new Failure(409, outdated);
      if (tries === 5) throw thrown;
    }
  }
}

const outdated =
  "The manifest is a copy of an earlier state. Remove metadata.resourceVersion and metadata.uid to apply it all the same.";

/** Makes the dry run, and returns its HTTP status. */
async function check(step: Step): Promise<number> {
  try {
    const { object, warnings } = await send(step, true);
    Object.assign(step, { after: object, warnings, failure: undefined, awaits: [] });
    return 200;
  } catch (thrown) {
    const { code, message } = failureOf(thrown), { namespace = "" } = step.ref;
    step.failure = message === `namespaces "${namespace}" not found`
      ? `There is no namespace ${namespace}. Correct the name, or go back and make it with "A new namespace…".`
      : message;
    return code;
  }
}

/**
 * The API validates nothing for a namespace that does not exist yet, so this asks as if for `default`. Only what is
 * wrong with the object itself counts, not that namespace's quotas, rights and names.
 */
async function validateElsewhere(step: Step): Promise<string | undefined> {
  if (!step.kind || !step.awaits.every((other) => other.ref.kind === "Namespace")) return undefined;
  const moved = { ...step.manifest, metadata: { ...step.manifest.metadata, namespace: "default" } };
  try {
    step.warnings = (await write("POST", pathOf(step.kind, "default"), bodyOf(moved, null), manager, true)).warnings;
    return undefined;
  } catch (thrown) {
    const { code, message } = failureOf(thrown);
    return [0, 400, 422].includes(code) ? message : undefined;
  }
}

/** Whether somebody has changed one of the objects since its dry run. A change of status does not count. */
export async function overtaken(steps: Step[]): Promise<boolean> {
  const state = (object: Fields | null) => object && [at(object, "metadata", "uid"), essence(object)];
  let found = false;
  await each(steps.filter((step) => step.kind), async (step) => {
    if (!same(state(await current(pathTo(step))), state(step.live))) found = true;
  });
  return found;
}

/**
 * Applies steps that have no failure, and notes the outcome in each. What others await goes first; then these get their
 * dry run, and if one fails, nothing more is applied.
 */
export async function apply(steps: Step[], progress: () => void): Promise<void> {
  const carryOut = async (some: Step[]) => {
    for (const step of some.filter((one) => !one.done)) {
      try {
        const { object, warnings } = await send(step, false);
        Object.assign(step, { after: object, warnings });
        step.done = !step.live ? "created" : changes(step) ? "changed" : "unchanged";
      } catch (thrown) {
        step.failure = failureOf(thrown).message;
        if (failureOf(thrown).code === 0) return;
      } finally {
        progress();
      }
    }
  };
  const waits = (step: Step) => step.awaits.length > 0, failed = () => steps.some((step) => step.failure);
  while (steps.some(waits)) {
    const next = steps.filter((step) => waits(step) && !step.awaits.some(waits));
    await carryOut(steps.filter((step) => next.some((other) => other.awaits.includes(step))));
    if (!failed()) await each(next, checkOnceServed);
    if (failed()) return;
  }
  await carryOut(steps);
}

/** A new kind is served, and a new namespace has its ServiceAccount, only after a moment. */
async function checkOnceServed(step: Step): Promise<void> {
  for (let tries = 1; ; tries++) {
    step.kind ??= kindOf(step.manifest, await discover());
    const code = await check(step);
    if (code === 200 || tries >= (code === 404 ? 40 : 6)) return;
    await pause(500);
  }
}
