// Whether the stored files are what runs. Only a preview of them can tell.

import { useEffect, useState } from "preact/hooks";
import { failureOf } from "../../api/client";
import { Note } from "../../ui/notes";
import { changedServices } from "./changes";
import { isRefused, preview, type Draft, type Outcome } from "./work";

/** Says, before the user edits, what applying the stored files would do although nothing in them has changed. */
export function Drift({ namespace, stored }: { namespace: string; stored: Draft }) {
  const [outcome, setOutcome] = useState<Outcome & { failure?: string }>({});
  useEffect(() => {
    const stop = new AbortController();
    preview(namespace, stored, stop.signal).then(setOutcome, (thrown: unknown) => {
      if (!stop.signal.aborted) setOutcome({ failure: failureOf(thrown).message });
    });
    return () => { stop.abort(); setOutcome({}); };
  }, [namespace, stored]);
  if (outcome.failure) return <Note tone="idle" title="The files could not be compared with what runs">{outcome.failure}</Note>;
  if (isRefused(outcome)) {
    return (
      <Note tone="warn" title="These files cannot be applied from here as they are">
        Review says what they lack. The command stores no mounted directory, and no private, binary or large file.
      </Note>
    );
  }
  const changed = changedServices(outcome.changes ?? []);
  return changed.length > 0 && (
    <Note tone="warn" title={`What runs differs from these files: ${changed.join(", ")}`}>
      That was undone or changed elsewhere. Applying any edit brings back what the files say.
    </Note>
  );
}
