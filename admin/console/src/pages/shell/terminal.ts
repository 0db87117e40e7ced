// A terminal in an element, connected to one program after the other.

import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import { exec, type Connection, type Listener, type Program } from "./exec";
import "@xterm/xterm/css/xterm.css";

/** A WebSocket cannot slow its sender. Output is dropped while so many bytes wait to be drawn. */
const mostBehind = 4 << 20;

export class Session {
  private readonly terminal: Terminal;
  private readonly observer: ResizeObserver;
  private connection?: Connection;
  private behind = 0;
  private dropping = false;

  constructor(element: HTMLElement) {
    const { fontFamily } = getComputedStyle(element);
    const terminal = this.terminal = new Terminal({
      fontFamily, fontSize: 13, lineHeight: 1.2, scrollback: 5000, minimumContrastRatio: 4.5,
      theme: { background: "#0f1218", foreground: "#dde1ea", cursor: "#b4b0ff", selectionBackground: "#3a3878" },
    });
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    terminal.open(element);
    fit.fit();
    terminal.attachCustomKeyEventHandler((event) => !this.isTheBrowsers(event));
    terminal.onData((text) => this.connection?.type(new TextEncoder().encode(text)));
    terminal.onBinary((text) => this.connection?.type(Uint8Array.from(text, (c) => c.charCodeAt(0))));
    terminal.onResize(({ cols, rows }) => this.connection?.resize(cols, rows));
    this.observer = new ResizeObserver(() => { fit.fit(); });
    this.observer.observe(element);
  }

  /** Ends the program that runs, and starts this one below its output. */
  run(program: Program, { opened, ended }: Omit<Listener, "output">): void {
    const { terminal } = this;
    if (this.connection) {
      this.connection.close();
      // The last one may have left it on the alternate screen, or reporting the mouse.
      terminal.write(`${terminal.buffer.active.type === "alternate" ? "\x1b[?1049l" : ""}\x1b[?1000l\x1b[!p\r\n`);
    }
    this.connection = exec(program, {
      opened: () => {
        this.connection?.resize(terminal.cols, terminal.rows);
        terminal.focus();
        opened();
      },
      output: (bytes) => { this.write(bytes); },
      ended,
    });
  }

  /** As if it were typed. */
  press(keys: string): void {
    this.terminal.input(keys);
    this.terminal.focus();
  }

  dispose(): void {
    this.observer.disconnect();
    this.connection?.close();
    this.terminal.dispose();
  }

  private write(bytes: Uint8Array) {
    const wasDropping = this.dropping;
    this.dropping = this.behind > (wasDropping ? 0 : mostBehind);
    if (this.dropping) {
      if (!wasDropping) this.terminal.write("\r\n[output is skipped here: it comes faster than it can be shown]\r\n");
      return;
    }
    this.behind += bytes.length;
    this.terminal.write(bytes, () => { this.behind -= bytes.length; });
  }

  /** Shift+Tab leaves the terminal, and Ctrl+C copies if something is selected. */
  private isTheBrowsers({ key, shiftKey, ctrlKey }: KeyboardEvent) {
    return key === "Tab" && shiftKey || key === "c" && ctrlKey && this.terminal.hasSelection();
  }
}
