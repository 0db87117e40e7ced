// A shell in a container.

import { Lock, RotateCw, SquareTerminal } from "lucide-preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import type { PageProps } from "../../frame/routes";
import { podState } from "../../model/pods";
import { Button } from "../../ui/button";
import { SelectField } from "../../ui/form";
import { Command } from "../../ui/marks";
import { Empty, Loading, Note } from "../../ui/notes";
import { Screen } from "../../ui/screen";
import { statusesOf } from "../logs/containers";
import { PodPage } from "../logs/pod-page";
import type { Ending } from "./exec";
import { Session } from "./terminal";
import "./shell.css";

const command = ["sh", "-c", "command -v bash >/dev/null && exec bash || exec sh"];

/** What a phone's keyboard lacks. */
const keys = [["Esc", "\x1b"], ["Tab", "\t"], ["Ctrl+C", "\x03"], ["Ctrl+D", "\x04"], ["↑", "\x1b[A"]] as const;

/** #/shell/NAMESPACE/POD[/CONTAINER] */
export function Shell({ parts }: PageProps) {
  const [namespace = "", name = "", asked] = parts;
  const rights = useRights(namespace);
  const allowed = rights.may("create", kinds.pods, { subresource: "exec", name });
  const refusal = rights.known
    ? <Empty icon={Lock} title="Your role does not allow this">A shell needs <code>create pods/exec</code>.</Empty>
    : <Loading />;
  return (
    <PodPage parts={parts} tab="shell">
      {(pod) => (allowed ? <Chosen namespace={namespace} name={name} pod={pod} asked={asked} /> : refusal)}
    </PodPage>
  );
}

/** Waits for a container that runs. After that the terminal stays, whatever becomes of the pod. */
function Chosen({ namespace, name, pod, asked }: { namespace: string; name: string; pod: kinds.Pod | null; asked?: string }) {
  const running = (pod ? statusesOf(pod) : []).filter(({ state }) => state?.running).map((status) => status.name);
  const preferred = [asked, pod?.metadata.annotations?.["kubectl.kubernetes.io/default-container"], pod?.spec?.containers[0]?.name];
  const first = preferred.find((c) => c && running.includes(c)) ?? running[0];
  const [container, setContainer] = useState(first);
  useEffect(() => { setContainer((chosen) => chosen ?? first); }, [first]);
  if (container) return <Connected {...{ namespace, pod: name, container, running }} onContainer={setContainer} />;
  const state = pod && podState(pod);
  return (
    <Empty icon={SquareTerminal} title="No container of this pod is running">
      {state && `${state.text}${state.detail ? `: ${state.detail}` : ""}. The shell opens when one runs.`}
    </Empty>
  );
}

interface Props {
  namespace: string;
  pod: string;
  container: string;
  running: string[];
  onContainer: (name: string) => void;
}

function Connected({ namespace, pod, container, running, onContainer }: Props) {
  const element = useRef<HTMLDivElement>(null);
  const session = useRef<Session>(undefined);
  const [state, setState] = useState<"connecting" | "open" | Ending>("connecting");
  const [attempt, setAttempt] = useState(0);
  useLayoutEffect(() => {
    if (element.current) session.current = new Session(element.current);
    return () => session.current?.dispose();
  }, []);
  useLayoutEffect(() => { // no frame may name the new container while the keys still go to the old one
    setState("connecting");
    session.current?.run({ namespace, pod, container, command }, { opened: () => { setState("open"); }, ended: setState });
  }, [namespace, pod, container, attempt]);
  const containers = [...new Set([...running, container])];
  const said = typeof state !== "string" ? "Not connected" : state === "open" ? `Connected to ${container}` : "Connecting…";
  const again = running.includes(container)
    && <Button small icon={RotateCw} onClick={() => { setAttempt(attempt + 1); }}>Open a new shell</Button>;
  return (
    <div class="stack tight">
      {typeof state !== "string" && (
        <Note tone={state.how === "exited" ? "idle" : "warn"} action={again}>
          {state.message}{!again && " The container is not running."}
          {state.how === "failed" && <WithoutShell {...{ namespace, pod, container }} />}
        </Note>
      )}
      <Screen>
        <div class="screen-bar">
          <span class="screen-status clip" role="status">{said}</span>
          <span class="shell-hint soft small">Shift+Tab leaves the terminal</span>
          {containers.length > 1 && (
            <SelectField bare label="Container" options={containers} value={container} onValue={onContainer} />
          )}
        </div>
        <div class="shell"><div ref={element} /></div>
        <div class="shell-keys" role="group" aria-label="Keys">
          {keys.map(([text, sent]) => <Button key={text} small onClick={() => session.current?.press(sent)}>{text}</Button>)}
        </div>
      </Screen>
    </div>
  );
}

function WithoutShell({ namespace, pod, container }: Pick<Props, "namespace" | "pod" | "container">) {
  return (
    <div class="stack tight">
      <p>If the image has no <code>sh</code>, add a container that has one. It then appears here.</p>
      <Command text={`rookery -n ${namespace} debug -it ${pod} --image busybox --target ${container}`} />
    </div>
  );
}
