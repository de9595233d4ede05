/** A process of `createTestCluster`, which runs one node. */
import type { Raft } from "../core/raft.js";
import { logNode, writerOf } from "../platform/log/logger.js";
import { checkNodeOptions } from "../runtime/api/options.js";
import type { Group } from "../runtime/group/group.js";
import { createNodeApi, NodeHost, type RaftNodeOptions, type StateMachine } from "../runtime/index.js";
import type { VirtualDisk } from "../sim/ports/virtual-disk.js";
import { TracedRaft } from "../sim/reference/index.js";
import { testNode } from "./driven-calls.js";
import type { Run } from "./run.js";
import { describeProgress, stopNode, TestProcess } from "./test-process.js";
import type { SentMessage, TestNode } from "./types.js";

export class NodeProcess extends TestProcess {
  readonly options: RaftNodeOptions;
  readonly node: TestNode;
  /** Null until the core has started. */
  raft: Raft | null = null;
  readonly #host: NodeHost<StateMachine>;

  constructor(run: Run, options: RaftNodeOptions, disk: VirtualDisk) {
    super(run, options.id, disk);
    this.options = options;
    this.#host = new NodeHost(
      { ...checkNodeOptions(options), keepsDisk: true },
      this.createPorts(),
      options.stateMachine,
      (start) => new TracedRaft(start, (record) => this.isAlive && run.record?.(record)),
    );
    this.node = testNode(createNodeApi(this.#host), { id: this.id, run, ended: this.ended }, () => this.end());
  }

  get groups(): readonly Group[] {
    return [this.#host];
  }

  /** The core, while the node is working. */
  get running(): Raft | null {
    return this.#host.isUp ? this.raft : null;
  }

  open(): Promise<void> {
    const host = this.#host;
    const log = logNode(host, writerOf(this.options.logger));
    host.onEvent = (event) => {
      if (!this.isAlive) return;
      log?.log(event);
      this.checkDivergence(event, this.raft);
      this.#checks().event?.(this.id, event, this.raft);
    };
    host.onFailure = (reason) =>
      host.state === "removed" ? this.end() : this.run.reportError(`the test node ${this.id} has failed: ${reason}`);
    this.clock.afterRun = () => {
      if (!this.isAlive) return;
      this.#checks().stepped?.(this.id);
      this.reportFailures(host);
    };
    return this.opening((done) =>
      host.open((error) => {
        if (error === null) this.#checks().opened?.(this.id, this.raft);
        done(error);
      }),
    );
  }

  describe(): string {
    return `${this.id}: ${this.isAlive ? describeProgress(this.node.status()) : "down"}`;
  }

  protected sent(message: SentMessage | null): void {
    if (message !== null) this.run.sent(message, this.raft);
  }

  protected stop(): void {
    stopNode(this.#host);
    if (this.raft !== null && this.run.failure === null) this.run.record?.({ type: "stop", node: this.raft.id });
  }

  /** The checks, once they know of this node's core. */
  #checks(): Run["checks"] {
    const { checks } = this.run;
    if (this.raft === null && this.#host.running !== null) {
      this.raft = this.#host.running.raft;
      checks.started?.(this.id, this.raft);
    }
    return checks;
  }
}
