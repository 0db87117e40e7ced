// Who has signed in. All tabs of a browser share the session, through localStorage.

import { batch, effect, signal } from "@preact/signals";
import { moment } from "../model/format";
import { failureOf, read } from "./client";
import { peerTime, toPeerTime } from "./clock";
import { holder, inTurn, token } from "./token";

export interface User {
  name: string;
  groups: string[];
  /** Has the rights of cluster-admin, and so allowed all of /rookery/v1. */
  admin: boolean;
  /** Only a session can be ended; "other" is a token that was made elsewhere. */
  kind: "session" | "link" | "other";
  /** When the token expires, if it does. */
  expires?: string;
  /** Whether the user may list the pods of all namespaces at once. */
  everywhere: boolean;
  /** All if the user may list them, else those in which the user has a role. */
  namespaces: string[];
  /** The peer that serves this page, and the others. */
  peer: string;
  peers: { name: string; url: string; alive: boolean }[];
  /** This peer knows no leader. If that lasts, there is no quorum. */
  noLeader?: boolean;
  /** For an administrator: there is neither a local user nor an OIDC issuer. */
  noUsers?: boolean;
}

/** Whoever has signed in; null until the peer has said so. heartbeat.ts keeps it current. */
export const user = signal<User | null>(null);

/** The names of the peers that do not answer. */
export const peersAway = () => user.value?.peers.filter(({ alive }) => !alive).map(({ name }) => name) ?? [];

export interface Notice {
  tone: "good" | "busy" | "warn" | "bad";
  title: string;
  text?: string;
  retry?: () => Promise<void>;
}

/** What there is to say of the last session, or of the last attempt to begin one. */
export const notice = signal<Notice | null>(null);

interface Stored {
  token: string;
  holder: string;
  /** The user's sessions that are in this browser: signing out ends those that a newer one has replaced, too. */
  sessions: string[];
  /** When the browser forgets it, in milliseconds. */
  until: number;
}

const key = "rookery-session";

/** How long the browser keeps a token at most, in hours. A session expires by itself before that. */
const longest = { session: 31 * 24, other: 12 };

function stored(): Stored | null {
  try {
    const found = JSON.parse(localStorage.getItem(key) ?? "{}") as Partial<Stored>;
    return found.token && found.holder && found.sessions && found.until ? (found as Stored) : null;
  } catch {
    return null; // not ours: the next sign-in replaces it
  }
}

/** The expiry that a JWT claims, unverified. */
function expiryOf(jwt: string): string | undefined {
  try {
    const claims = (jwt.split(".")[1] ?? "").replaceAll("-", "+").replaceAll("_", "/");
    const { exp } = JSON.parse(atob(claims)) as { exp?: number };
    return exp ? new Date(exp * 1000).toISOString() : undefined;
  } catch {
    return undefined;
  }
}

/** Who a token stands for. It throws a Failure if it is not accepted. */
export async function identify(shown: string, signal?: AbortSignal): Promise<User> {
  const { user: name, ...more } = await read<Omit<User, "name"> & { user: string }>("/session", { token: shown, signal });
  return { name, expires: expiryOf(shown), ...more };
}

/** Signs all tabs in with a token, or with a new session if it is a link's. It throws if it is not accepted. */
export async function signIn(shown: string): Promise<void> {
  const who = await identify(shown);
  if (who.kind === "link") {
    return signIn((await read<{ token: string }>("/session", { method: "POST", token: shown })).token);
  }
  keep(shown, who);
}

/** Stores a user's token for all tabs, and ends the sessions of the user before. */
function keep(shown: string, who: User): void {
  const before = stored(), name = JSON.stringify([who.name, who.groups]);
  const kept = before?.holder === name ? before.sessions.filter((earlier) => earlier !== shown) : [];
  const sessions = [...(who.kind === "session" ? [shown] : []), ...kept.filter((t) => !isPast(expiryOf(t)))];
  const until = Date.now() + (who.kind === "session" ? longest.session : longest.other) * 3600 * 1000;
  localStorage.setItem(key, JSON.stringify({ token: shown, holder: name, sessions, until }));
  batch(() => {
    takeUp();
    user.value = who;
  });
  if (before && before.holder !== name) void end(before.sessions);
}

/** Signs a local user in. `newPassword` replaces the password, which signs all other devices out. */
export async function signInByPassword(
  body: { name: string; remember: boolean } & ({ password: string; newPassword?: string } | { passkey: unknown }),
) {
  await inTurn(async () => {
    const begun = await read<{ token: string; warning?: string }>("/session/password", { method: "POST", token: null, body });
    // The old token is void, and each refusal of it closes the connection. So the new one must not depend on a further request.
    const same = "newPassword" in body && localName() === body.name && user.peek();
    keep(begun.token, same ? { ...same, kind: "session", expires: expiryOf(begun.token) } : await identify(begun.token));
    if (begun.warning) notice.value = { tone: "warn", title: "This device is not remembered", text: begun.warning };
  });
}

/** The name of whoever has signed in, if that is a local user. */
export const localName = () => /^local:(.+)/.exec(user.value?.name ?? "")?.[1];

const isPast = (time: string | undefined) => time !== undefined && Date.parse(time) <= peerTime();

/** Makes this tab's session the stored one. */
function takeUp(): void {
  const now = stored();
  batch(() => {
    if (holder.peek() !== now?.holder) user.value = null;
    if (now && token.peek() !== now.token) notice.value = null;
    holder.value = now?.holder ?? null;
    token.value = now?.token ?? null;
  });
}

function forget(why: Notice): void {
  localStorage.removeItem(key);
  takeUp();
  notice.value = why;
}

/** When this browser is signed out without the user's doing, by the peer's clock; undefined if nobody is signed in. */
export function endOfSession(): number | undefined {
  const now = stored();
  return now ? Math.min(toPeerTime(now.until), Date.parse(expiryOf(now.token) ?? "") || Infinity) : undefined;
}

const expired: Notice = { tone: "busy", title: "Your session has expired", text: "Sign in again to go on where you were." };

const ended: Notice = {
  tone: "busy", title: "Your session has ended", text: "It was signed out elsewhere, or its password or token is no longer valid.",
};

/** Signs out if the browser has kept the token for as long as it may. */
export function forgetIfOld(): void {
  if ((stored()?.until ?? Infinity) <= Date.now()) forget(expired);
}

/** Takes up the stored session, and from now on follows the other tabs, and a peer that refuses the token. */
export function followSession(): void {
  forgetIfOld();
  takeUp();
  addEventListener("storage", (event) => {
    if (event.key !== key && event.key !== null) return;
    const was = token.peek();
    takeUp();
    if (was && !token.peek()) notice.value = { tone: "busy", title: "The session was ended in another tab" };
  });
  let last = token.peek();
  effect(() => {
    const refused = token.value === null && holder.peek() !== null ? last : null; // only client.ts leaves the holder
    last = token.value;
    if (refused === null) return;
    if (stored()?.token !== refused) takeUp(); // another tab has signed in anew just now
    else if (isPast(expiryOf(refused))) forget(expired);
    else forget(ended);
  });
}

/** Signs all tabs out at once, and then has the cluster end the session. The sign-in page says how that went. */
export function signOut(): void {
  const { token: shown = "", sessions = [] } = stored() ?? {};
  const expires = expiryOf(shown);
  const done: Notice = { tone: "good", title: "You are signed out" };
  if (!sessions.includes(shown)) {
    done.text = `This browser has forgotten the token. It was not made here, and stays valid ${
      expires ? `until ${moment(expires)}` : "until its Secret is deleted"}.`;
  }
  forget(sessions.length > 0 ? { tone: "busy", title: "Signing out…" } : done);
  void end(sessions, done);
}

/** Ends sessions in the cluster, and says what could not be done. If all went well, the notice is `done`. */
async function end(sessions: string[], done: Notice | null = null): Promise<void> {
  if (sessions.length === 0) return;
  try {
    const text = (await Promise.all(sessions.map(endOne))).find(Boolean);
    const title = `${done?.title ?? "The earlier session has ended"}, but not yet on every peer`;
    if (text) notice.value = { tone: "warn", title, text };
    else notice.value = token.peek() === null ? done : null;
  } catch (thrown) {
    const { code, message } = failureOf(thrown);
    const why = code === 0 ? "this peer does not answer" : message;
    const until = moment(expiryOf(sessions[0] ?? "") ?? 0);
    const text = `This browser has forgotten it, but ${why}. It may stay valid until ${until}.`;
    notice.value = { tone: "warn", title: "The session could not be ended", text, retry: () => end(sessions, done) };
  }
}

/** Returns the peer's warning, if it has one. */
async function endOne(session: string): Promise<string | undefined> {
  try {
    const options = { method: "DELETE", token: session, keepalive: true, signal: AbortSignal.timeout(15_000) };
    return (await read<{ warning?: string }>("/session", options)).warning;
  } catch (thrown) {
    if (failureOf(thrown).code === 401) return undefined; // it has ended already
    throw thrown;
  }
}
