// Asks this peer every few seconds who has signed in. That also tells whether it still answers: a watch on a peer that
// hangs, or has lost its power, is merely quiet.

import { effect, signal } from "@preact/signals";
import { failureOf, pause } from "./client";
import { peerTime } from "./clock";
import { refresh } from "./poll";
import { forgetIfOld, identify, user } from "./session";
import { token } from "./token";

/** Since when this peer has not answered, and what it said if it refused. null: it answers. */
export const silence = signal<{ since: string; said?: string } | null>(null);

/** Whether this peer has been without a leader for longer than an election takes. */
export const noQuorum = signal(false);

/** In milliseconds: between two requests, and after one that has failed. */
const interval = 3000, retry = 1000;

/** A peer is silent if a request takes the first of these times. After the second, a new request is sent. */
const patience = 4000, giveUp = 12_000;

/** Keeps `user` and `silence` current while somebody is signed in and the tab is visible. */
export function followPeer(): void {
  effect(() => {
    const shown = token.value, stop = new AbortController();
    silence.value = null;
    noQuorum.value = false;
    if (shown !== null) void follow(shown, stop.signal);
    return () => { stop.abort(); };
  });
}

async function follow(shown: string, stop: AbortSignal) {
  await Promise.resolve(); // leaves the effect, which must depend on the token alone
  for (let failures = 0; !stop.aborted; ) {
    forgetIfOld();
    failures = (await beat(shown, stop, failures > 0)) ? 0 : failures + 1;
    await pause(failures > 0 ? retry : interval, stop);
    await visible(stop);
  }
}

/** Asks once, and tells whether the peer has answered. A single failure is no silence: connections are renewed. */
async function beat(shown: string, stop: AbortSignal, failedBefore: boolean): Promise<boolean> {
  const since = silence.peek()?.since ?? new Date(peerTime()).toISOString();
  const request = new AbortController();
  const abort = () => { request.abort(); };
  const timers = [
    setTimeout(() => { silence.value ??= { since }; }, patience),
    setTimeout(abort, giveUp),
  ];
  stop.addEventListener("abort", abort);
  try {
    const who = await identify(shown, request.signal);
    if (stop.aborted) return false;
    noQuorum.value = !!who.noLeader && !!user.peek()?.noLeader;
    if (JSON.stringify(who) !== JSON.stringify(user.peek())) user.value = who;
    if (silence.peek()) refresh();
    silence.value = null;
    return true;
  } catch (thrown) {
    const { code, message } = failureOf(thrown);
    if (failedBefore && !stop.aborted) silence.value = { since, said: code === 0 ? undefined : message };
    return false;
  } finally {
    timers.forEach(clearTimeout);
    stop.removeEventListener("abort", abort);
  }
}

async function visible(stop: AbortSignal) {
  if (!document.hidden || stop.aborted) return;
  const over = new AbortController();
  await new Promise((resolve) => {
    document.addEventListener("visibilitychange", resolve, { signal: over.signal });
    stop.addEventListener("abort", resolve, { signal: over.signal });
  });
  over.abort();
}
