// What the user must know of the peer and of the session, above every page.

import { ArrowUpRight, Clock, Unplug, X } from "lucide-preact";
import { useComputed } from "@preact/signals";
import { noQuorum, silence } from "../api/heartbeat";
import { endOfSession, notice, user, type User } from "../api/session";
import { token } from "../api/token";
import { count } from "../model/format";
import { Button } from "../ui/button";
import { Ago, now } from "../ui/marks";
import { Note } from "../ui/notes";
import { offerTo, samePlaceAt } from "./handover";
import { place } from "./place";
import "./connection.css";

export function Connection() {
  return <><Silence /><NoQuorum /><Expiry /><SessionNotice dismissible /></>;
}

/** Says so when this peer does not answer, and offers the others. */
function Silence() {
  const silent = silence.value;
  if (!silent) return null;
  const { peer = "", peers = [] } = user.value ?? {};
  const name = peer || location.hostname;
  const title = silent.said ? `${name} does not serve the console` : `${name} does not answer`;
  const others = [...peers.filter((p) => p.alive), ...peers.filter((p) => !p.alive)];
  const links = others.length > 0 && others.slice(0, 4).map((p, i) => <OtherPeer key={p.name} peer={p} first={i === 0} />);
  return (
    <section class="connection" aria-label="Connection">
      <Note tone="warn" icon={Unplug} title={<span role="alert">{title}</span>} action={links}>
        {silent.said && `It says: ${silent.said}. `}
        {!navigator.onLine && "This device is offline. "}
        What you see is from <Ago time={silent.since} />. This page goes on by itself when {name} is back.
      </Note>
    </section>
  );
}

function NoQuorum() {
  if (!noQuorum.value || silence.value || !user.value) return null;
  const { peer, admin } = user.value;
  return (
    <section class="connection" aria-label="Quorum">
      <Note tone="bad" title="No quorum: nothing can be changed">
        {peer} does not reach a majority of the peers. What you see is what it last knew: pods may have stopped since.
        {admin && <> <a href="#/problems">The problems</a> say what to do.</>}
      </Note>
    </section>
  );
}

/** It opens a new tab, so that what was typed in this one stays. */
function OtherPeer({ peer: { name, url, alive }, first }: { peer: User["peers"][number]; first: boolean }) {
  void place.value; // the link follows the user
  const offer = () => { offerTo(url); };
  return (
    <a class={`button ${first && alive ? "primary" : ""}`} href={samePlaceAt(url)} target="_blank" rel="opener"
      title={`${new URL(url).host}${alive ? "" : ", which was away too"}`} onClick={offer} onAuxClick={offer}>
      Continue on {name} <ArrowUpRight size={16} aria-hidden />
    </a>
  );
}

/** How many minutes before its end the user is told of it. */
const warning = 10;

function Expiry() {
  const minutes = useComputed(() => {
    void token.value;
    const left = Math.ceil(((endOfSession() ?? Infinity) - now.value) / 60_000);
    return left <= warning ? Math.max(1, left) : null;
  }).value;
  if (minutes === null) return null;
  return (
    <Note tone="busy" icon={Clock} title={`Your session ends in ${count(minutes, "minute")}`}
      action={<a class="button" href="?sign-in" target="_blank" rel="noreferrer">Sign in again</a>}>
      Sign in again in another tab, and this one goes on with what you have typed.
    </Note>
  );
}

/** What became of the last session, or of the last attempt to begin one. */
export function SessionNotice({ dismissible }: { dismissible?: boolean }) {
  if (!notice.value) return null;
  const { tone, title, text, retry } = notice.value;
  const actions = (retry ?? dismissible) && (
    <>
      {retry && <Button small onClick={retry}>Try again</Button>}
      {dismissible && <Button look="quiet" small icon={X} label="Dismiss" onClick={() => { notice.value = null; }} />}
    </>
  );
  return <Note tone={tone} title={title} action={actions}>{text}</Note>;
}
