/**
 * Ensures that all output is written before the process exits. `process.exit` discards data that a pipe has not accepted yet, and
 * Node.js does not check for short writes to a file.
 */
import { writeSync } from "node:fs";
import { Socket } from "node:net";

/** The maximum amount of log output to buffer for a slow reader. */
const MAX_WAITING_LOG_BYTES = 1024 * 1024;

/** The reader closed the pipe, or the terminal is gone. */
const READER_GONE: ReadonlySet<string> = new Set(["EPIPE", "EIO", "ECONNRESET", "ERR_STREAM_DESTROYED"]);

export type StandardStream = NodeJS.WriteStream & { readonly fd: number };

export class StandardOutput {
  readonly #gone = Promise.withResolvers<void>();
  /** Resolves when the reader has closed the output, as with `| head -1`. */
  readonly readerGone = this.#gone.promise;
  readonly #stream: StandardStream;
  #failure: Error | null = null;
  #hasFailed = false;
  #linesLeftOut = 0;

  constructor(stream: StandardStream) {
    this.#stream = stream;
    stream.on("error", (error: Error) => this.#failed(error));
  }

  /** Resolves when the stream can accept more. Failures are reported by `readerGone` and `finish`. */
  async write(data: string | Uint8Array): Promise<void> {
    if (!(this.#stream instanceof Socket)) return this.#writeToFile(data);
    if (this.#stream.write(data)) return;
    await new Promise<void>((resolve) => this.#stream.write("", () => resolve()));
  }

  /** Resolves with whether everything so far has left the process. Unlike `finish`, it counts a closed pipe as a failure. */
  async deliver(data: Uint8Array): Promise<boolean> {
    await this.write(data);
    await this.finish();
    return !this.#hasFailed;
  }

  /**
   * Writes a log line without blocking. If the reader is too slow, lines are dropped so that they cannot exhaust the node's
   * memory.
   */
  log(line: string): void {
    if (this.#stream.writableLength > MAX_WAITING_LOG_BYTES) {
      this.#linesLeftOut += 1;
      return;
    }
    const gap = this.#linesLeftOut === 0 ? "" : `(${this.#linesLeftOut} lines were left out: nobody read them in time)\n`;
    this.#linesLeftOut = 0;
    this.#stream.write(`${gap}${line}\n`);
  }

  /** Resolves when all output has left the process, or with the error if some could not be written. */
  async finish(): Promise<Error | null> {
    await new Promise<void>((resolve) => this.#stream.write("", () => resolve()));
    return this.#failure;
  }

  #writeToFile(data: string | Uint8Array): void {
    const bytes = typeof data === "string" ? Buffer.from(data) : data;
    try {
      for (let at = 0; at < bytes.length;) at += writeSync(this.#stream.fd, bytes, at);
    } catch (error) {
      this.#failed(error instanceof Error ? error : new Error(String(error)));
    }
  }

  #failed(error: Error): void {
    const code = "code" in error && typeof error.code === "string" ? error.code : "";
    this.#hasFailed = true;
    if (READER_GONE.has(code)) this.#gone.resolve();
    else this.#failure ??= error;
  }
}
