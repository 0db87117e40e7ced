// Runs a program in a container with a terminal, by Kubernetes' WebSocket protocol v4.channel.k8s.io.

import type { Status } from "kubernetes-types/meta/v1";
import { pathOf, pods } from "../../api/kinds";
import { token } from "../../api/token";

/** The first byte of each message. */
const channels = { stdin: 0, status: 3, size: 4 };

export interface Program {
  namespace: string;
  pod: string;
  container: string;
  command: string[];
}

export interface Ending {
  /** "lost": the connection has ended before the program. "refused": there never was one. */
  how: "exited" | "failed" | "lost" | "refused";
  message: string;
}

export interface Listener {
  opened: () => void;
  output: (bytes: Uint8Array) => void;
  /** Called once, and not after `close`. */
  ended: (ending: Ending) => void;
}

export interface Connection {
  type: (bytes: Uint8Array) => void;
  resize: (columns: number, rows: number) => void;
  close: () => void;
}

export function exec({ namespace, pod, container, command }: Program, listener: Listener): Connection {
  const query = new URLSearchParams({ container, stdin: "true", stdout: "true", tty: "true" });
  for (const word of command) query.append("command", word);
  // A browser's WebSocket sends no Authorization header.
  const bearer = btoa(token.peek() ?? "").replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  const socket = new WebSocket(
    `wss://${location.host}${pathOf(pods, namespace, pod, "exec")}?${String(query)}`,
    ["v4.channel.k8s.io", `base64url.bearer.authorization.k8s.io.${bearer}`],
  );
  socket.binaryType = "arraybuffer";
  let ending: Ending = { how: "refused", message: "The container cannot be reached. Its machine may be away." };
  socket.onopen = () => {
    ending = { how: "lost", message: "The connection to the container was lost." };
    listener.opened();
  };
  socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => {
    const message = new Uint8Array(data), bytes = message.subarray(1);
    if (bytes.length === 0) return;
    if (message[0] === channels.status) ending = endingOf(JSON.parse(new TextDecoder().decode(bytes)) as Status);
    else listener.output(bytes);
  };
  socket.onclose = () => { listener.ended(ending); };
  const send = (channel: number, bytes: Uint8Array) => {
    if (socket.readyState !== WebSocket.OPEN) return;
    const message = new Uint8Array(bytes.length + 1);
    message[0] = channel;
    message.set(bytes, 1);
    socket.send(message);
  };
  return {
    type: (bytes) => { send(channels.stdin, bytes); },
    resize: (Width, Height) => { send(channels.size, new TextEncoder().encode(JSON.stringify({ Width, Height }))); },
    close: () => {
      socket.onclose = socket.onmessage = socket.onopen = null;
      socket.close();
    },
  };
}

function endingOf({ status, message = "", details }: Status): Ending {
  if (status === "Success") return { how: "exited", message: "The shell has ended." };
  const code = details?.causes?.find(({ reason }) => reason === "ExitCode")?.message;
  return code ? { how: "exited", message: `The shell has ended with exit code ${code}.` } : { how: "failed", message };
}
