/** Sends commands to the worker one at a time. A seek replaces a waiting seek, so that the display never lags behind. */
import { errorMessage } from "../../../raft/src/core/error-message.js";
import type { Command, Response } from "./model/frame.js";

/** Far above the longest replay. Only a hand-edited plan should ever take this long. */
const TIMEOUT_SECONDS = 45;

export interface WorkerListener {
  readonly onResponse: (command: Command, response: Response) => void;
  /** The worker is gone, and so is its run. The next command starts a new worker. */
  readonly onFailure: (reason: string) => void;
}

export class WorkerClient {
  readonly #listener: WorkerListener;
  #worker: Worker | null = null;
  #current: Command | null = null;
  #waiting: Command[] = [];
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(listener: WorkerListener) {
    this.#listener = listener;
  }

  get isIdle(): boolean {
    return this.#current === null;
  }

  send(command: Command): void {
    if (command.type === "seek" && this.#waiting.at(-1)?.type === "seek") this.#waiting.pop();
    this.#waiting.push(command);
    if (this.#current === null) this.#sendNext();
  }

  #sendNext(): void {
    clearTimeout(this.#timer);
    this.#current = this.#waiting.shift() ?? null;
    if (this.#current === null) return;
    this.#timer = setTimeout(() => this.#fail(`It did not respond within ${TIMEOUT_SECONDS} seconds.`), TIMEOUT_SECONDS * 1000);
    try {
      this.#worker ??= this.#start();
      this.#worker.postMessage(this.#current);
    } catch (error) {
      this.#fail(errorMessage(error));
    }
  }

  #start(): Worker {
    const worker = new Worker(new URL("./worker.ts", import.meta.url), { type: "module" });
    worker.addEventListener("error", () => this.#fail("Its script could not be loaded or run. Check your connection."));
    worker.addEventListener("message", ({ data }: MessageEvent<Response>) => {
      const command = this.#current;
      this.#sendNext();
      if (command !== null) this.#listener.onResponse(command, data);
    });
    return worker;
  }

  #fail(reason: string): void {
    clearTimeout(this.#timer);
    this.#worker?.terminate();
    this.#worker = null;
    this.#current = null;
    this.#waiting = [];
    this.#listener.onFailure(reason);
  }
}
