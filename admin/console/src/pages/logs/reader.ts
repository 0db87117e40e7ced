// Reads the log of one container, over as many requests as it takes, so that each line comes once.
import { limits, makeLine, type Line, type Origin } from "./lines";

const stamp = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d+))?(Z|[+-]\d\d:\d\d) /;

/** More than a time and the longest line. */
const mostPending = limits.lineLength + 64;

export class Reader {
  /** The time of the last line, and how many lines had that time: one write of a program has one time. */
  private last = { time: 0, count: 0 };
  /** What is left to skip of this request. */
  private skip = { time: 0, count: 0 };
  private time = 0;
  private pending = "";

  constructor(private readonly origin: Origin) {}

  /** Begins a request with timestamps=true, and returns its sinceTime. The API takes whole seconds. */
  begin(): string | undefined {
    this.skip = { ...this.last };
    this.pending = "";
    this.time = 0;
    return this.last.count ? new Date(Math.floor(this.last.time / 1e6) * 1000).toISOString() : undefined;
  }

  /** The new lines that this part of the answer completes. */
  read(chunk: string): Line[] {
    const texts = (this.pending + chunk).split("\n");
    this.pending = (texts.pop() ?? "").slice(0, mostPending);
    return texts.flatMap((text) => this.line(text) ?? []);
  }

  /** The last line of a complete answer, if it has no end. */
  end(): Line[] {
    return this.pending ? this.read("\n") : [];
  }

  private line(text: string): Line | undefined {
    const [prefix = "", seconds, fraction = "", zone = ""] = stamp.exec(text) ?? [];
    const said = seconds ? Date.parse(seconds + zone) * 1000 + Number(fraction.padEnd(6, "0").slice(0, 6)) : 0;
    // Never backwards, so that sorting by time keeps the order of one container.
    const time = this.time = Math.max(this.time, said || 0);
    if (time < this.skip.time || time === this.skip.time && this.skip.count-- > 0) return undefined;
    this.last = { time, count: time === this.last.time ? this.last.count + 1 : 1 };
    return makeLine(this.origin, time, text.slice(prefix.length));
  }
}
