// Follows the logs of containers that come and go, and gathers their lines.

import { batch, signal } from "@preact/signals";
import { ask, failureOf, pause, type Failure } from "../../api/client";
import { pathOf, pods } from "../../api/kinds";
import { mostStreams, type Target } from "./containers";
import { limits, merge, type Line, type Origin } from "./lines";
import { Reader } from "./reader";

export interface Range {
  /** How many lines of each container's past are read. */
  tail: number;
  previous: boolean;
}

/** Lines are shown at most this often, in milliseconds; sooner if so many wait, as timers crawl in a hidden tab. */
const frame = 150, mostWaiting = 20_000;

export class Feed {
  readonly lines = signal<readonly Line[]>([]);
  /** How many lines have come, with those that were dropped since. */
  readonly received = signal(0);
  /** The containers that lines have come from, in the order of their first. */
  readonly origins = signal<readonly Origin[]>([]);
  /** Whether the past of a container is being read. */
  readonly loading = signal(true);
  readonly failures = signal<readonly { target: Target; failure: Failure }[]>([]);

  private readonly followers = new Map<string, Follower>();
  private waiting: Line[] = [];
  private due?: ReturnType<typeof setTimeout>;

  constructor(private readonly range: Range) {}

  /** Follows the first `mostStreams` of these, and no others. The lines of those that are gone stay. */
  follow(targets: readonly Target[]): void {
    const places = new Map(targets.map(({ key }, i) => [key, i]));
    for (const [key, follower] of this.followers) {
      if ((places.get(key) ?? Infinity) >= mostStreams) follower.stop();
      if (!places.has(key)) this.followers.delete(key);
    }
    const followed = targets.slice(0, mostStreams);
    const range = { ...this.range, tail: Math.min(this.range.tail, Math.floor(limits.lines / followed.length)) };
    for (const target of followed) {
      const follower = this.followers.get(target.key) ?? new Follower(target, range, (lines) => { this.add(lines); });
      this.followers.set(target.key, follower);
      follower.start(target);
    }
    this.add([]);
  }

  private add(lines: Line[]) {
    for (const line of lines) this.waiting.push(line);
    if (this.waiting.length > mostWaiting) this.publish();
    else this.due ??= setTimeout(() => { this.publish(); }, frame);
  }

  private publish() {
    clearTimeout(this.due);
    this.due = undefined;
    const active = [...this.followers.values()].filter((follower) => follower.active);
    batch(() => {
      if (this.waiting.length > 0) this.lines.value = merge(this.lines.peek(), this.waiting);
      this.received.value += this.waiting.length;
      this.origins.value = [...new Set([...this.origins.peek(), ...this.waiting.map(({ origin }) => origin)])];
      this.loading.value = active.some(({ loaded, failure }) => !loaded && !failure);
      this.failures.value = active.flatMap(({ target, failure }) => (failure ? [{ target, failure }] : []));
    });
    this.waiting = [];
  }
}

/** Reads one container's log through its restarts, and through those of the peers. */
class Follower {
  loaded = false;
  failure?: Failure;

  private readonly reader: Reader;
  private running?: AbortController;
  private asleep?: AbortController;

  /** `tell` is also called, without lines, when `loaded` or `failure` has changed. */
  constructor(public target: Target, private readonly range: Range, private readonly tell: (lines: Line[]) => void) {
    this.reader = new Reader({ pod: target.pod, container: target.container });
  }

  get active() {
    return this.running !== undefined;
  }

  /** Begins or goes on, with what is now known of the container. */
  start(target: Target) {
    if (target.run !== this.target.run) this.asleep?.abort();
    this.target = target;
    if (this.running) return;
    this.running = new AbortController();
    void this.run(this.running.signal);
  }

  stop() {
    this.running?.abort();
    this.running = undefined;
    this.asleep?.abort();
  }

  private async run(stop: AbortSignal) {
    for (let wait = 500; ; wait = Math.min(2 * wait, 10_000)) {
      const { run, running } = this.target, began = Date.now();
      const failure = await this.readAll(running, stop).then(() => undefined, failureOf);
      if (stop.aborted) return;
      this.failure = failure;
      this.tell([]);
      if (Date.now() - began > 10_000) wait = 250;
      if (this.target.run === run) await this.sleep(failure || running ? wait : undefined);
      if (this.running?.signal !== stop) return;
    }
  }

  /** The past is a request of its own, so that its end is known: a silent log that is followed sends no header. */
  private async readAll(follow: boolean, stop: AbortSignal) {
    await this.read(false, stop);
    this.loaded = true;
    this.failure = undefined;
    this.tell([]);
    if (follow) await this.read(true, stop);
  }

  private async read(follow: boolean, signal: AbortSignal) {
    const { namespace, pod, container, running } = this.target;
    const sinceTime = this.reader.begin();
    const query = new URLSearchParams({
      container, timestamps: "true", follow: String(follow), previous: String(this.range.previous),
      tailLines: String(this.loaded ? limits.lines : this.range.tail), ...(sinceTime && { sinceTime }),
    });
    const { body } = await ask(`${pathOf(pods, namespace, pod, "log")}?${String(query)}`, { signal, accept: "*/*" });
    const chunks = body?.pipeThrough(new TextDecoderStream()).getReader();
    for (let chunk = await chunks?.read(); chunk?.done === false; chunk = await chunks?.read()) {
      signal.throwIfAborted();
      this.tell(this.reader.read(chunk.value));
    }
    // A container that runs may still end its last line. A request that follows ends with the container.
    if (follow || !running) this.tell(this.reader.end());
  }

  /** Waits until the container has changed or this is stopped; at most so many milliseconds, if given. */
  private sleep(ms = 2 ** 31 - 1) {
    this.asleep = new AbortController();
    return pause(ms, this.asleep.signal);
  }
}
