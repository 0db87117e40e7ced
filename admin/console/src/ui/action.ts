import { useRef, useState } from "preact/hooks";
import { failureOf } from "../api/client";
import { refresh } from "../api/poll";

/** Something that the user has asked for. It may return a promise; what it throws is shown. */
export type Action = () => unknown;

/** Runs one action at a time, so that a double click does nothing twice. `failed` gets the message of a failure. */
export function useAction(failed: (message: string) => void): [busy: boolean, run: (action: Action) => void] {
  const [busy, setBusy] = useState(false);
  const running = useRef(false);
  const run = async (action: Action) => {
    if (running.current) return;
    try {
      const result = action();
      if (!(result instanceof Promise)) return;
      setBusy((running.current = true));
      await result.finally(refresh);
    } catch (thrown) {
      failed(failureOf(thrown).message);
    } finally {
      setBusy((running.current = false));
    }
  };
  return [busy, (action) => void run(action)];
}
