/** One node of a test cluster, as the test sees it: a thread that is started, paused and killed. */

import { Worker } from "node:worker_threads";
import { startWorker } from "@quorate/raft/internal";
import { errorMessage } from "@quorate/raft/internal/helpers";
import { builtFile } from "../api/package-files.js";
import type { ServerOptions } from "../server/index.js";
import type { Control } from "./control.js";
import { CLOSE_AND_BLOCK, type FromNode, type NodeThreadData, PAUSE } from "./messages.js";

/** A node of a test cluster, with methods that inject faults. */
export interface ClusterNode {
  readonly name: string;
  /** The node's client address, as host:port. It stays the same across restarts. */
  readonly endpoint: string;
  readonly state: "running" | "paused" | "killed";
  /**
   * Kills the node, like `kill -9`: its connections break, and it neither flushes nor transfers leadership. Data that it has
   * already written is kept.
   */
  kill(): Promise<void>;
  /** Restarts the node with its existing data, killing it first if it is running. Resolves when the node is listening. */
  restart(): Promise<void>;
  /** Pauses the node and its timers, like SIGSTOP. Its connections stay open, and the operating system still accepts new ones. */
  pause(): Promise<void>;
  /** Resumes a paused node, like SIGCONT. */
  resume(): void;
}

export interface TestNodeParts {
  readonly server: ServerOptions & { readonly listenClient: string };
  readonly index: number;
  readonly members: NodeThreadData["members"];
  readonly memory: SharedArrayBuffer;
  readonly control: Control;
  /** Called when the state or the leader may have changed. */
  readonly changed: () => void;
}

export class TestNode implements ClusterNode {
  readonly name: string;
  readonly endpoint: string;
  readonly #parts: TestNodeParts;
  #state: ClusterNode["state"] = "killed";
  #thread: Worker | null = null;
  #leader: string | null = null;
  #standsStill: () => void = () => undefined;
  /** The reason why the node stopped, if it failed instead of being killed. */
  failure: string | null = null;

  constructor(parts: TestNodeParts) {
    this.#parts = parts;
    this.name = parts.server.name ?? "";
    this.endpoint = parts.server.listenClient;
  }

  get state(): ClusterNode["state"] {
    return this.#state;
  }

  /** The leader that this node last reported, or null if it knows none or is not running. */
  get leader(): string | null {
    return this.#state === "running" ? this.#leader : null;
  }

  start(): Promise<void> {
    const { server, index, members, memory, control } = this.#parts;
    control.resume(index);
    this.failure = null;
    this.#leader = null;
    const workerData: NodeThreadData = { server, index, members, control: memory };
    const file = builtFile("testing/node-thread.js");
    // The test's environment may enable inspectors or coverage.
    const thread = startWorker(
      "resolution",
      (inherited) => new Worker(file, { ...inherited, workerData, name: `quorate ${this.name}` }),
    );
    this.#thread = thread;
    return new Promise((resolve, reject) => {
      const ended = (reason: string): void => {
        if (this.#thread !== thread) return;
        this.failure = reason;
        this.#thread = null;
        this.#become("killed");
        void thread.terminate();
        reject(new Error(`node ${this.name} has stopped: ${reason}`));
      };
      thread.on("message", (message: FromNode) => {
        if (this.#thread !== thread) return;
        if (message.type === "listening") {
          // Running nodes must not keep a finished test alive.
          thread.unref();
          this.#become("running");
          resolve();
        } else if (message.type === "leadership") {
          this.#leader = message.leader;
          this.#parts.changed();
        } else if (message.type === "standsStill") this.#standsStill();
        else ended(message.reason);
      });
      thread.on("error", (error) => ended(errorMessage(error)));
      thread.on("exit", (code) => ended(`its thread exited with code ${code}`));
    });
  }

  async kill(): Promise<void> {
    const thread = this.#thread;
    this.#thread = null;
    this.#become("killed");
    this.#standsStill();
    if (thread === null) return;
    await this.#silence(thread);
    await thread.terminate();
  }

  /** Resolves when the thread has closed its connections and blocked, or has exited. */
  #silence(thread: Worker): Promise<void> {
    const { control, index } = this.#parts;
    return new Promise((resolve) => {
      thread.ref();
      thread.on("message", ({ type }: FromNode) => {
        if (type === "standsStill") resolve();
      });
      thread.once("exit", () => resolve());
      thread.postMessage(CLOSE_AND_BLOCK);
      // A paused node must be resumed before it can read the message.
      control.resume(index);
    });
  }

  async restart(): Promise<void> {
    await this.kill();
    await this.start();
  }

  async pause(): Promise<void> {
    if (this.#state === "killed") throw new Error(`node ${this.name} is killed and can't be paused: restart it first`);
    if (this.#state === "paused") return;
    this.#parts.control.pause(this.#parts.index);
    this.#become("paused");
    const thread = this.#thread;
    thread?.ref();
    await new Promise<void>((resolve) => {
      this.#standsStill = resolve;
      thread?.postMessage(PAUSE);
    });
    thread?.unref();
  }

  resume(): void {
    if (this.#state !== "paused") return;
    this.#parts.control.resume(this.#parts.index);
    this.#become("running");
  }

  #become(state: ClusterNode["state"]): void {
    this.#state = state;
    this.#parts.changed();
  }
}
