import { signal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import { Button } from "./button";
import { Loading, Note } from "./notes";

type Component<P> = (props: P) => ComponentChildren;

/** A component whose code is fetched when it is first shown. */
export function lazy<P extends object>(load: () => Promise<Component<P>>): Component<P> {
  const state = signal<{ Loaded?: Component<P>; failed?: boolean }>({});
  const fetchOnce = () => {
    if (state.peek().Loaded) return;
    load().then((Loaded) => { state.value = { Loaded }; }, (thrown: unknown) => {
      console.warn(thrown);
      state.value = { failed: true };
    });
  };
  return function Lazy(props: P) {
    useEffect(fetchOnce, []);
    const { Loaded, failed } = state.value;
    if (Loaded) return <Loaded {...props} />;
    if (!failed) return <Loading />;
    return (
      <Note tone="warn" title="This part of the console could not be loaded"
        action={<Button onClick={() => { location.reload(); }}>Reload</Button>}>
        The peer does not answer, or has been updated since this page was opened.
      </Note>
    );
  };
}
