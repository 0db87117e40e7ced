import { useState } from "preact/hooks";
import { Dialog } from "../../ui/dialog";
import { Segments, SelectField, TextField } from "../../ui/form";
import { Note } from "../../ui/notes";
import { toast } from "../../ui/toast";
import type { Draft } from "./settings";
import { saveReceiver } from "./store";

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
    hint: "A new one is called every minute. Have Healthchecks or Uptime Kuma alert you after five minutes without a call.",
  },
};

/** What the services that need a token call it. */
const tokens: Partial<Record<Draft["kind"], string>> = {
  telegram: "Bot token", gotify: "Application token", pushover: "Application token", matrix: "Access token",
};

const blank: Draft = {
  kind: "ntfy", name: "", severity: "warning", url: "", token: "", server: "", from: "", to: "", username: "", password: "",
  chat: "", user: "", room: "", site: "",
};

interface Props {
  /** The settings in force are those of the peers' alerts-file. */
  replacesFile: boolean;
  /** What messages call the site now. */
  site: string;
  start: Partial<Draft>;
  onClose: () => void;
}

export function ReceiverDialog({ replacesFile, site, start, onClose }: Props) {
  const [draft, setDraft] = useState({ ...blank, ...start }), { kind, editing } = draft;
  const field = <K extends keyof Draft>(key: K) => ({
    value: draft[key], onValue: (value: Draft[K]) => { setDraft((was) => ({ ...was, [key]: value })); },
  });
  // A phone adds spaces, which would fail a pattern unseen.
  const word = (key: "url" | "room") => ({ ...field(key), onValue: (text: string) => { field(key).onValue(text.trim()); } });
  const run = async () => {
    await saveReceiver(draft);
    toast(`It is ${editing ? "saved" : "added"}. Send a test to see that it works.`);
  };
  return (
    <Dialog title={editing ? `Edit ${draft.name || "the heartbeat"}` : "Add a receiver"} onClose={onClose}
      action={{ label: editing ? "Save" : "Add", run }}>
      {replacesFile &&
        <Note tone="warn">The receivers of the peers' alerts-file are no longer told once one is added here.</Note>}
      {editing ? <p>Fill in what changes. An empty field keeps its value.</p>
        : <Segments label="Kind" options={kinds} {...field("kind")} />}
      {!editing && kind !== "heartbeat" && (
        <TextField label="Name" required pattern="[a-z0-9][a-z0-9\-]{0,62}"
          hint="Lower-case letters, digits and dashes." value={draft.name}
          onValue={(name) => { field("name").onValue(name.trim().toLowerCase()); }} />
      )}
      {kind === "mail" ? (
        <>
          <TextField label="Server" required={!editing} placeholder="smtp.example.com:587"
            hint="Port 465 uses TLS, any other STARTTLS." {...field("server")} />
          <TextField label="From" required={!editing} placeholder="rookery@example.com" {...field("from")} />
          <TextField label="To" required={!editing} hint="Separate several addresses by commas." {...field("to")} />
          <TextField label="User name (optional)" {...field("username")} />
          <TextField label="Password (optional)" type="password" {...field("password")} />
        </>
      ) : (
        <>
          <TextField label="URL" type="url" required={!editing} pattern="https?://.+" {...addresses[kind]} {...word("url")} />
          {kind !== "discord" && (
            <TextField label={tokens[kind] ?? "Bearer token (optional)"} required={!editing && kind in tokens} type="password"
              {...field("token")} />
          )}
          {kind === "telegram" &&
            <TextField label="Chat ID" required={!editing} hint="Write to the bot first, or add it to the group." {...field("chat")} />}
          {kind === "pushover" && <TextField label="User key" required={!editing} type="password" {...field("user")} />}
          {kind === "matrix" && (
            <TextField label="Room ID" required={!editing} pattern="!.+" placeholder="!abc:example.com"
              hint={"It begins with !, not #: see the room's settings, Advanced. The token's user has to be a member. " +
                "Messages are not end-to-end encrypted."} {...word("room")} />
          )}
        </>
      )}
      {kind !== "heartbeat" && <SelectField label="It is told of" options={severities} {...field("severity")} />}
      <TextField label="Site (optional)" placeholder={site} {...field("site")}
        hint={`Messages to all receivers begin with [${draft.site.trim() || site}].`} />
      <p class="soft small">URLs, tokens and passwords are stored in the Secret kube-system/rookery-alerts.</p>
    </Dialog>
  );
}
