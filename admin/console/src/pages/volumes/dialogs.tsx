// What the dialogs of volumes have in common.

import type { ComponentChildren } from "preact";
import type { Live } from "../../api/live";
import { openDialog } from "../../ui/confirm";
import { Dialog } from "../../ui/dialog";
import { Await, Loading, Note, Prose } from "../../ui/notes";
import { useHolding } from "./holdings";
import type { Holding } from "./model";

export interface Closing {
  close: () => void;
}

export type ClaimDialog = (props: Closing & { holding: Holding }) => ComponentChildren;

/** The function that opens a dialog about a claim. */
export const opener = (Content: ClaimDialog) => (namespace: string, name: string) => {
  openDialog((close) => <OfClaim {...{ namespace, name, close, Content }} />);
};

function OfClaim({ namespace, name, close, Content }: Closing & { namespace: string; name: string; Content: ClaimDialog }) {
  const { value, failure } = useHolding(namespace, name);
  // With another UID it is another claim: what was typed for the old one must not count.
  if (value && !failure) return <Content key={value.claim.metadata.uid} holding={value} close={close} />;
  return (
    <Dialog title={name} onClose={close}>
      <Await live={{ value: failure ? undefined : value, failure }}>{() => <p>This claim no longer exists.</p>}</Await>
    </Dialog>
  );
}

/** Shows the answer to a dry run, or why the request would be refused. */
export function Planned<T>({ plan, children }: { plan: Live<T>; children: (value: T) => ComponentChildren }) {
  if (plan.failure) return <Note tone="bad"><Prose text={plan.failure.message} /></Note>;
  return plan.value === undefined ? <Loading /> : <>{children(plan.value)}</>;
}
