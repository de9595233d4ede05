/**
 * The display of `quorate dev`. On a terminal, it redraws the view in place above an input line. Otherwise, it prints a line for
 * each change. It also reads the commands that are typed or piped in.
 */
import { createInterface, type Interface } from "node:readline";
import type { ReadStream, WriteStream } from "node:tty";
import { type RecentLine, recentLine, renderView, reportChanges, type ViewState } from "./view.js";

export interface Screen {
  /** Schedules a display of the state. Updates are rate-limited. */
  update(state: ViewState): void;
  /** Prints a line. On a terminal this does nothing, because the view already includes the state's `recent` lines. */
  print(line: RecentLine): void;
  close(): void;
}

export interface ScreenInput {
  readonly line: (line: string) => void;
  /** Ctrl-C, or the end of input on a terminal. */
  readonly quit: () => void;
}

/** At most ten updates a second. Lines that only report new indexes are printed at most every five seconds. */
const DRAW_EVERY_MS = 100;
const MOVES_EVERY_MS = 5000;
const CURSOR_TO_START_AND_CLEAR_BELOW = "\r\x1b[J";

export function openScreen(input: ScreenInput): Screen {
  return process.stdout.isTTY && process.stdin.isTTY
    ? new TerminalScreen(process.stdin, process.stdout, input)
    : new LineScreen(process.stdin, process.stdout, input);
}

export class TerminalScreen implements Screen {
  readonly #output: WriteStream;
  readonly #readline: Interface;
  #drawnLines = 0;
  #state: ViewState | null = null;
  #timer: NodeJS.Timeout | null = null;
  #closed = false;

  constructor(stdin: ReadStream, output: WriteStream, input: ScreenInput) {
    this.#output = output;
    this.#readline = createInterface({ input: stdin, output, prompt: "> ", terminal: true });
    this.#readline.on("line", (line) => {
      // Enter moved the cursor down a line, so the next redraw must move up one more line.
      this.#drawnLines += 1;
      input.line(line);
      this.#draw();
    });
    this.#readline.on("SIGINT", input.quit);
    // Readline emits an error when it tries to restore the settings of a terminal that has been closed.
    this.#readline.on("error", input.quit);
    this.#readline.on("close", () => {
      if (!this.#closed) input.quit();
    });
    output.on("resize", this.#redrawAfterResize);
  }

  update(state: ViewState): void {
    this.#state = state;
    this.#timer ??= setTimeout(() => {
      this.#timer = null;
      this.#draw();
    }, DRAW_EVERY_MS);
  }

  print(): void {}

  close(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#draw();
    this.#closed = true;
    this.#output.off("resize", this.#redrawAfterResize);
    this.#readline.close();
    this.#output.write("\n");
  }

  readonly #redrawAfterResize = (): void => {
    // The terminal has rewrapped the old view, so its position is unknown. Clear the whole screen.
    this.#drawnLines = 0;
    this.#output.write("\x1b[2J\x1b[H");
    this.#draw();
  };

  #draw(): void {
    if (this.#state === null || this.#closed) return;
    // Some terminals report no size.
    const { columns, rows } = this.#output;
    const [width, height] = [columns || 80, rows || 24];
    // A view that is taller than the terminal could not be redrawn in place.
    const lines = renderView(this.#state, Math.max(20, width) - 1, Math.max(1, height - 2));
    const up = this.#drawnLines > 0 ? `\x1b[${this.#drawnLines}A` : "";
    this.#output.write(`${up}${CURSOR_TO_START_AND_CLEAR_BELOW}${lines.join("\n")}\n`);
    this.#drawnLines = lines.length;
    // Shows the prompt and the input so far, with the cursor in place.
    this.#readline.prompt(true);
  }
}

class LineScreen implements Screen {
  readonly #output: NodeJS.WritableStream;
  readonly #readline: Interface;
  #known: ViewState | null = null;
  #state: ViewState | null = null;
  #timer: NodeJS.Timeout | null = null;
  #movesShownAt = 0;

  constructor(stdin: NodeJS.ReadableStream, output: NodeJS.WritableStream, input: ScreenInput) {
    this.#output = output;
    // Neither end of input nor a read error means quit, because a process without a terminal may have no input at all.
    this.#readline = createInterface({ input: stdin, terminal: false });
    this.#readline.on("line", input.line);
    this.#readline.on("error", () => {});
  }

  update(state: ViewState): void {
    this.#state = state;
    this.#timer ??= setTimeout(() => {
      this.#timer = null;
      this.#flush();
    }, DRAW_EVERY_MS);
  }

  /** Omits the nodes' informational lines, which would bury the important ones in piped output. */
  print(line: RecentLine): void {
    if (line.source === "command" || line.level !== "info") this.#write(recentLine(line));
  }

  close(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#flush();
    this.#readline.close();
  }

  #flush(): void {
    if (this.#state === null) return;
    const now = performance.now();
    const moves = now - this.#movesShownAt >= MOVES_EVERY_MS;
    const { lines, known } = reportChanges(this.#known, this.#state, moves);
    for (const line of lines) this.#write(line);
    this.#known = known;
    if (moves) this.#movesShownAt = now;
  }

  #write(line: string): void {
    this.#output.write(`${line}\n`);
  }
}
