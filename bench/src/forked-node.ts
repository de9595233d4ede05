/** A benchmark's Raft node in a child process, controlled over IPC. The child exits by itself when the channel closes. */
import { type ChildProcess, fork } from "node:child_process";
import { BenchFailure } from "./failure.js";

export class ForkedNode<Request extends object | string, Response> {
  readonly name: string;
  readonly #process: ChildProcess;
  readonly #exited: Promise<void>;
  #pending: { readonly resolve: (response: Response) => void; readonly reject: (error: Error) => void } | null = null;

  /** `failureOf` returns the error message of a response that reports a failure. */
  constructor(name: string, module: URL, execArgv: readonly string[], failureOf: (response: Response) => string | undefined) {
    this.name = name;
    this.#process = fork(module, { execArgv: [...execArgv] });
    this.#process.on("message", (message) => {
      const response = message as Response;
      const failure = failureOf(response);
      if (failure === undefined) this.#pending?.resolve(response);
      else this.#pending?.reject(new BenchFailure(`node ${name}: ${failure}`));
      this.#pending = null;
    });
    this.#exited = new Promise((exited) => {
      this.#process.once("exit", (code, signal) => {
        this.#pending?.reject(new BenchFailure(`node ${name} exited with ${signal ?? `code ${code}`}`));
        this.#pending = null;
        exited();
      });
    });
  }

  get pid(): number {
    return this.#process.pid ?? 0;
  }

  /** Sends a request and waits for the next response. Only one request may be in flight. */
  request(request: Request): Promise<Response> {
    return new Promise((resolve, reject) => {
      this.#pending = { resolve, reject };
      this.#process.send(request);
    });
  }

  /** Sends SIGKILL, and resolves when the process has exited. */
  kill(): Promise<void> {
    this.#process.kill("SIGKILL");
    return this.#exited;
  }

  /** Sends a request that makes the child exit, and kills the child if it takes longer than `timeoutMs`. */
  async shutDown(request: Request, timeoutMs: number): Promise<void> {
    if (this.#process.connected) this.#process.send(request);
    const timer = setTimeout(() => void this.kill(), timeoutMs);
    await this.#exited;
    clearTimeout(timer);
  }
}
