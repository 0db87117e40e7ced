// The dry run of a manifest, what it would change, and its result.

import { ArrowLeft, ChevronDown, ChevronRight } from "lucide-preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { failureOf, url } from "../api/client";
import type { Stored } from "../api/kinds";
import type { Reference } from "../api/site";
import { hold } from "../frame/place";
import { count, groupBy } from "../model/format";
import { linkTo } from "../model/links";
import type { Tone } from "../model/pods";
import type { Action } from "../ui/action";
import { Button } from "../ui/button";
import { Badge } from "../ui/marks";
import { Loading, Note, Prose } from "../ui/notes";
import { Card } from "../ui/page";
import { apply, changes, overtaken, plan } from "./apply";
import { Diff } from "./diff";
import { idOf } from "./discovery";
import { toJson } from "./json";
import { losers, useLoss } from "./loss";
import { ManagedNote } from "./managed";
import { describe, readManifest } from "./manifest";
import { comparable } from "./shown";
import type { Step } from "./steps";

interface Props {
  /** YAML or JSON, or the objects themselves. */
  manifest: string | readonly object[];
  /** For the objects that name none. */
  namespace: string;
  /** Objects that exist are refused. */
  createOnly?: boolean;
  /** The text of the main button. */
  action?: string;
  onBack: () => void;
  /** Called when all objects have been applied. */
  onApplied?: (applied: Reference[]) => void;
}

/** Makes a dry run of a manifest, shows what it would change, and applies it when the user says so. */
export function Review({ manifest, ...props }: Props) {
  const text = typeof manifest === "string" ? manifest : manifest.map(toJson).join("\n---\n");
  return <OneReview key={`${props.namespace} ${text}`} text={text} {...props} />;
}

interface State {
  phase: "checking" | "checked" | "overtaken" | "applying" | "ended";
  steps: Step[];
  /** The StatefulSets whose claims the steps may delete. */
  losing?: string[];
  failure?: string;
}

function OneReview(props: Omit<Props, "manifest"> & { text: string }) {
  const { text, namespace, createOnly = false, action = "Apply", onBack, onApplied } = props;
  const [{ phase, steps, losing = [], failure }, setState] = useState<State>({ phase: "checking", steps: [] });
  const shown = useRef(true);
  // The objects that may exist: the user has said so, or an attempt that has failed half-way has made them.
  const exempt = useRef(new Set<number>());
  const check = async (then: State["phase"] = "checked") => {
    try {
      const { objects, errors } = readManifest(text);
      if (errors.length > 0) throw new Error(errors.map(describe).join("\n"));
      if (objects.length === 0) throw new Error("The manifest has no objects.");
      const planned = await plan(objects, namespace, (i) => createOnly && !exempt.current.has(i));
      setState({ phase: then, steps: planned, losing: await losers(planned) });
    } catch (thrown) {
      setState({ phase: "checked", steps: [], failure: failureOf(thrown).message });
    }
  };
  useEffect(() => {
    void check();
    return () => { shown.current = false; };
    // eslint-disable-next-line react-hooks/exhaustive-deps -- it is made anew for another manifest
  }, []);
  const run = async () => {
    if (await overtaken(steps)) return check("overtaken");
    const release = hold(), show = (now: State["phase"]) => { setState({ phase: now, steps, losing }); };
    show("applying");
    await apply(steps, () => { show("applying"); }).finally(() => { release(); show("ended"); });
    steps.forEach((step, i) => { if (step.done) exempt.current.add(i); });
    if (shown.current && steps.every((step) => step.done)) onApplied?.(steps.map((step) => step.ref));
  };
  const ended = phase === "ended", whole = ended && steps.every((step) => step.done);
  const failed = failure !== undefined || steps.some((step) => step.failure) || (ended && !whole);
  const loss = useLoss(losing);
  return (
    <div class="stack">
      {phase === "checking" ? <Loading /> : <Summary phase={phase} steps={steps} failure={failure} />}
      {steps.length > 0 && (
        <Card flush>
          <ul class="plain" aria-label="Objects">
            {steps.map((step, i) => (
              <OneStep key={`${i} ${String(ended)}`} step={step} ended={ended} replace={() => { exempt.current.add(i); return check(); }}
                unfolded={!ended && !failed && (steps.length === 1 || !!step.live)} />
            ))}
          </ul>
        </Card>
      )}
      {!ended && !failed && loss.question}
      <div class="row end">
        <Button icon={ArrowLeft} onClick={onBack} disabled={phase === "applying"}>Back</Button>
        {failed && phase !== "applying" ? <Button onClick={() => check()}>Check again</Button>
          : !ended && (
            <Button look={loss.deletes ? "danger" : "primary"} disabled={phase === "checking" || !loss.agreed} onClick={run}>
              {action}
            </Button>
          )}
      </div>
    </div>
  );
}

function verdict(step: Step, ended: boolean): [string, Tone | "accent"] {
  if (step.done) return [step.done, step.done === "unchanged" ? "idle" : "good"];
  if (step.failure) return [ended ? "failed" : "refused", "bad"];
  if (ended) return ["not applied", "warn"];
  return !step.live ? ["new", "accent"] : changes(step) ? ["to change", "warn"] : ["unchanged", "idle"];
}

function Summary({ phase, steps, failure }: State) {
  if (failure !== undefined) return <Note tone="bad" title="Nothing was applied">{failure}</Note>;
  const verdicts = groupBy(steps, (step) => verdict(step, phase === "ended")[0]);
  const tally = `${[...verdicts].map(([word = "", some]) => `${some.length} ${word}`).join(", ")}.`;
  const done = steps.filter((step) => step.done).length, refused = verdicts.get("refused")?.length ?? 0;
  const note = (tone: Tone, title: string, text: string) => (
    <div role="status"><Note tone={tone} title={title}>{text}</Note></div>
  );
  if (phase === "applying") {
    return note("busy", "Applying…", `${done} of ${count(steps.length, "object")}. Keep this page open.`);
  }
  if (phase === "ended" && done === steps.length) return note("good", "Applied", tally);
  if (done > 0) return note("bad", "Applied only in part", `${tally} Checking and applying it again does the rest.`);
  if (phase === "ended") return note("bad", "The manifest could not be applied", tally);
  if (refused > 0) {
    return note("bad", "Nothing was applied", `The server refuses ${refused} of ${count(steps.length, "object")}.`);
  }
  if (phase === "overtaken") {
    return note(
      "warn", "Somebody has changed these objects meanwhile",
      `Nothing was applied. Look at the difference again: ${tally}`,
    );
  }
  return note("idle", steps.some(changes) ? "Ready to apply" : "The cluster already matches the manifest", tally);
}

function OneStep({ step, ended, unfolded, replace }: { step: Step; ended: boolean; unfolded: boolean; replace: Action }) {
  const { manifest, ref, kind, live, after, failure, warnings, awaits, done } = step;
  const [toggled, setToggled] = useState(false);
  const texts = useMemo(() => {
    if (!live) return comparable(null, manifest); // without the server's defaults
    return after ? comparable(live, after) : null;
  }, [live, after, manifest]);
  const differs = !failure && texts !== null && texts.before !== texts.after;
  const open = differs && toggled !== unfolded;
  const [word, tone] = verdict(step, ended);
  const href = done && kind && (linkTo(ref) ?? url`#/object/${ref.namespace ?? "-"}/${idOf(kind)}/${ref.name}`);
  const left = step.createOnly && live && ref.kind === "Secret"; // deleting an application leaves its Secrets
  // What can be validated in another namespace has been.
  const unchecked = awaits.filter((other) => other.ref.kind !== "Namespace")
    .map((other) => `${other.ref.kind} ${other.ref.name}`);
  return (
    <li class="review-step stack tight" aria-label={`${ref.kind} ${ref.name}`}>
      <div class="row">
        <span class="review-name">
          <span class="soft">{ref.kind}</span> <strong>{href ? <a href={href}>{ref.name}</a> : ref.name}</strong>
          {ref.namespace && <span class="soft"> in {ref.namespace}</span>}
        </span>
        <Badge tone={tone}>{word}</Badge>
        <Button look="quiet" small icon={open ? ChevronDown : ChevronRight}
          label={`Difference of ${ref.kind} ${ref.name}`}
          pressed={open} disabled={!differs} onClick={() => { setToggled(!toggled); }} />
      </div>
      {failure && (
        <Note tone="bad" action={left && <Button small onClick={replace}>Replace its values</Button>}><Prose text={failure} /></Note>
      )}
      {!failure && !ended && unchecked.length > 0 && (
        <p class="soft small">Its dry run follows when {unchecked.join(" and ")} has been applied.</p>
      )}
      {warnings.length > 0 && <Note tone="warn"><Prose text={warnings.join("\n")} /></Note>}
      {!ended && differs && live && <ManagedNote object={live as unknown as Stored} />}
      {open && <Diff {...texts} />}
    </li>
  );
}
