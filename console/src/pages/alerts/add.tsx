import { useState } from "preact/hooks";
import { Dialog } from "../../ui/dialog";
import { Segments, SelectField, TextField } from "../../ui/form";
import { Note } from "../../ui/notes";
import { toast } from "../../ui/toast";
import type { Draft } from "./settings";
import { addReceiver } from "./store";

const kinds = [
  ["ntfy", "ntfy"], ["discord", "Discord"], ["telegram", "Telegram"], ["gotify", "Gotify"], ["pushover", "Pushover"],
  ["matrix", "Matrix"], ["webhook", "Webhook"], ["mail", "Email"], ["heartbeat", "Heartbeat"],
] as const;
const severities = [["warning", "warnings and critical problems"], ["critical", "critical problems only"]] as const;

const addresses = {
  ntfy: { placeholder: "https://ntfy.sh/TOPIC", hint: "With the topic at its end.", pattern: "https?://[^\\/]+/.+" },
  discord: { placeholder: "https://discord.com/api/webhooks/…", hint: "In the channel's settings: Integrations, Webhooks." },
  telegram: { hint: "That of the Bot API: https://api.telegram.org, unless you run your own." },
  gotify: { placeholder: "https://gotify.example.com", hint: "That of your Gotify server." },
  pushover: { hint: "That of the API: https://api.pushover.net" },
  matrix: { placeholder: "https://matrix.example.com", hint: "That of the homeserver." },
  webhook: {
    placeholder: "https://hooks.slack.com/…", hint: "It gets JSON with a text that Slack and Mattermost show.",
  },
  heartbeat: {
    placeholder: "https://hc-ping.com/…",
    hint: "It is called every five minutes, so that a service such as Healthchecks notices when the whole site is gone.",
  },
};

/** What the services that need a token call it. */
const tokens: Partial<Record<Draft["kind"], string>> = {
  telegram: "Bot token", gotify: "Application token", pushover: "Application token", matrix: "Access token",
};

const blank: Draft = {
  kind: "ntfy", name: "", severity: "warning", url: "", token: "", server: "", from: "", to: "", username: "", password: "",
  chat: "", user: "", room: "",
};

/** `replacesFile`: the settings in force are those of the peers' alerts-file. */
export function AddDialog({ replacesFile, onClose }: { replacesFile: boolean; onClose: () => void }) {
  const [draft, setDraft] = useState(blank), { kind } = draft;
  const field = <K extends keyof Draft>(key: K) => ({
    value: draft[key], onValue: (value: Draft[K]) => { setDraft((was) => ({ ...was, [key]: value })); },
  });
  const run = async () => {
    await addReceiver(draft);
    toast("It is added. Send a test to see that it works.");
  };
  return (
    <Dialog title="Add a receiver" onClose={onClose} action={{ label: "Add", run }}>
      {replacesFile &&
        <Note tone="warn">The receivers of the peers' alerts-file are no longer told once one is added here.</Note>}
      <Segments label="Kind" options={kinds} {...field("kind")} />
      {kind !== "heartbeat" && (
        <TextField label="Name" required pattern="[a-z0-9][a-z0-9\-]{0,62}"
          hint="Lower-case letters, digits and dashes." {...field("name")} />
      )}
      {kind === "mail" ? (
        <>
          <TextField label="Server" required placeholder="smtp.example.com:587"
            hint="Port 465 uses TLS, any other STARTTLS." {...field("server")} />
          <TextField label="From" required placeholder="rookery@example.com" {...field("from")} />
          <TextField label="To" required hint="Separate several addresses by commas." {...field("to")} />
          <TextField label="User name (optional)" {...field("username")} />
          <TextField label="Password (optional)" type="password" {...field("password")} />
        </>
      ) : (
        <>
          <TextField label="URL" type="url" required pattern="https?://.+" {...addresses[kind]} {...field("url")} />
          {kind !== "discord" && (
            <TextField label={tokens[kind] ?? "Bearer token (optional)"} required={kind in tokens} type="password"
              {...field("token")} />
          )}
          {kind === "telegram" &&
            <TextField label="Chat ID" required hint="Write to the bot first, or add it to the group." {...field("chat")} />}
          {kind === "pushover" && <TextField label="User key" required type="password" {...field("user")} />}
          {kind === "matrix" && (
            <TextField label="Room ID" required pattern="!.+" placeholder="!abc:example.com"
              hint="The token's user has to be a member. Messages are not end-to-end encrypted." {...field("room")} />
          )}
        </>
      )}
      {kind !== "heartbeat" && <SelectField label="It is told of" options={severities} {...field("severity")} />}
      <p class="soft small">URLs, tokens and passwords are stored in the Secret kube-system/rookery-alerts.</p>
    </Dialog>
  );
}
