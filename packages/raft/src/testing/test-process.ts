/** One process of a test cluster: a real node on virtual ports, from its start until it is closed or crashes. */

import type { Raft } from "../core/raft.js";
import { TEST_STOPWATCH } from "../machine/testing/clock.js";
import { logNode, writerOf } from "../platform/log/logger.js";
import { ASYNC_CONTEXTS, detached } from "../platform/process/async-context.js";
import { checkNodeOptions } from "../runtime/api/options.js";
import { createNodeApi, NodeHost, type RaftNodeOptions, type StateMachine, type Transport } from "../runtime/index.js";
import { decodePayload } from "../runtime/wire/payload.js";
import { firstAddress, nameAt } from "../sim/cluster.js";
import { VirtualClock } from "../sim/ports/virtual-clock.js";
import type { VirtualDisk } from "../sim/ports/virtual-disk.js";
import { TracedRaft } from "../sim/reference/index.js";
import { describeEntry } from "./describe-entry.js";
import type { Run } from "./run.js";
import { testNode } from "./test-node.js";
import type { TestNode } from "./types.js";

export class TestProcess {
  readonly id: string;
  readonly options: RaftNodeOptions;
  readonly disk: VirtualDisk;
  readonly node: TestNode;
  /** Null until the core has started. */
  raft: Raft | null = null;
  readonly #run: Run;
  readonly #clock: VirtualClock;
  readonly #host: NodeHost<StateMachine>;
  readonly #ended: Promise<void>;
  #resolveEnded = (): void => undefined;

  constructor(run: Run, options: RaftNodeOptions, disk: VirtualDisk) {
    const checked = { ...checkNodeOptions(options), keepsDisk: true };
    const { time, call } = run;
    const clock = Object.assign(new VirtualClock(time.scheduler), {
      stopwatch: TEST_STOPWATCH,
      contexts: ASYNC_CONTEXTS,
      date: () => new Date(time.date).toISOString(),
      unixSeconds: () => Math.floor(time.date / 1000),
    });
    this.id = options.id;
    this.options = options;
    this.disk = disk;
    this.#run = run;
    this.#clock = clock;
    this.#host = new NodeHost(
      checked,
      { clock, random: run.newRandom(), disk: disk.mount((body) => clock.asNode(body)), transport: this.#transport() },
      options.stateMachine,
      (start) => new TracedRaft(start, (record) => clock.isAlive && run.record?.(record)),
    );
    this.#ended = new Promise((resolve) => {
      this.#resolveEnded = resolve;
    });
    this.node = testNode(createNodeApi(this.#host), { id: this.id, time, call, ended: this.#ended, end: () => this.end() });
  }

  /** A node that has failed by itself still counts as alive, so that waiting for it reports the failure. */
  get isAlive(): boolean {
    return this.#clock.isAlive;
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
      const entry = event.type === "diverged" ? this.raft?.entryAt(event.index) : null;
      if (event.type === "diverged" && entry != null)
        this.#run.fail(
          `a safety check failed: the results at ${event.index} differ between ${event.sides.join(" and ")}, for entry ${describeEntry(entry)}`,
        );
      this.#checks().event?.(this.id, event, this.raft);
    };
    host.onFailure = (reason) =>
      host.state === "removed" ? this.end() : this.#run.reportError(`the test node ${this.id} has failed: ${reason}`);
    this.#clock.afterRun = () => {
      if (!this.isAlive) return;
      this.#checks().stepped?.(this.id);
      for (const failure of host.running?.execution?.leader?.failures?.() ?? []) this.#run.reportError(failure);
    };
    return new Promise((resolve, reject) => {
      void this.#ended.then(() => reject(new Error(`${this.id} was stopped while it was starting`)));
      host.open((error) => {
        if (error === null) return resolve(this.#checks().opened?.(this.id, this.raft));
        reject(error);
        this.end();
      });
    });
  }

  /** Makes the node look at the date again. */
  wake(): void {
    this.#host.running?.driver.schedule();
  }

  crash(): void {
    if (!this.isAlive) return;
    this.disk.powerLoss(this.#run.newRandom(), { keepPerMille: 0, torn: false, garbles: false });
    this.end();
  }

  end(): void {
    if (this.isAlive) detached(() => this.#kill());
  }

  #kill(): void {
    this.#clock.kill();
    this.disk.kill();
    this.#run.network.crash(firstAddress(this.id));
    // With its ports dead, closing the node settles its pending calls, but never gets to its events and its storage.
    if (this.#host.state !== "removed") this.#host.close(() => undefined);
    // A node that was already closing, and transferring its leadership, needs this to stop.
    this.#host.fail("the node crashed");
    this.#host.events.close();
    this.#host.loader.close((message) => process.emitWarning(message, "QuorateWarning"));
    this.#resolveEnded();
    if (this.raft !== null && this.#run.failure === null) this.#run.record?.({ type: "stop", node: this.raft.id });
  }

  describe(): string {
    if (!this.isAlive) return `${this.id}: down`;
    const { role, currentTerm, lastLogIndex, commitIndex, lastApplied, failure, warnings } = this.node.status();
    const progress = `${role} in term ${currentTerm}, lastLogIndex ${lastLogIndex}, commitIndex ${commitIndex}, lastApplied ${lastApplied}`;
    return `${this.id}: ${[failure === null ? progress : `failed: ${failure}`, ...warnings].join("; ")}`;
  }

  /** The checks, once they know of this node's core. */
  #checks(): Run["checks"] {
    const { checks } = this.#run;
    if (this.raft === null && this.#host.running !== null) {
      this.raft = this.#host.running.raft;
      checks.started?.(this.id, this.raft);
    }
    return checks;
  }

  #transport(): Transport {
    const inner = this.#run.network.attach(firstAddress(this.id), this.#clock);
    return {
      ...inner,
      send: (peer, channel, payload) => {
        const decoded = decodePayload(payload.slice());
        const message = decoded.ok && decoded.kind === "message" ? { from: this.id, to: nameAt(peer), ...decoded.message } : null;
        if (!inner.sendNoted(peer, channel, payload, message)) return false;
        if (message !== null) this.#run.sent(message, this.raft);
        return true;
      },
    };
  }
}
