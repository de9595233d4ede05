/** One process of a test cluster, on virtual ports, from its start until it is closed or crashes. It runs a node or a host. */

import type { Raft } from "../core/raft.js";
import { TEST_STOPWATCH } from "../machine/testing/clock.js";
import { emitWarning } from "../platform/log/process-warning.js";
import { ASYNC_CONTEXTS, detached } from "../platform/process/async-context.js";
import type { Group } from "../runtime/group/group.js";
import type { NodeEvent, NodeStatus, Ports, Transport } from "../runtime/index.js";
import { decodePayload, type Payload } from "../runtime/wire/payload.js";
import { firstAddress, nameAt } from "../sim/cluster.js";
import { VirtualClock } from "../sim/ports/virtual-clock.js";
import type { VirtualDisk } from "../sim/ports/virtual-disk.js";
import { describeEntry } from "./describe-entry.js";
import type { Run } from "./run.js";
import type { SentMessage } from "./types.js";

export abstract class TestProcess {
  readonly id: string;
  readonly disk: VirtualDisk;
  protected readonly run: Run;
  protected readonly clock: VirtualClock;
  readonly #ended = Promise.withResolvers<void>();
  protected readonly ended = this.#ended.promise;

  constructor(run: Run, id: string, disk: VirtualDisk) {
    const { time } = run;
    this.id = id;
    this.disk = disk;
    this.run = run;
    this.clock = Object.assign(new VirtualClock(time.scheduler), {
      stopwatch: TEST_STOPWATCH,
      contexts: ASYNC_CONTEXTS,
      date: () => new Date(time.date).toISOString(),
      unixSeconds: () => Math.floor(time.date / 1000),
    });
  }

  /** Its node in each group. */
  abstract get groups(): readonly Group[];
  abstract open(): Promise<void>;
  abstract describe(): string;
  /** The network has accepted a payload. `message` is null unless it is one of Raft's. */
  protected abstract sent(message: SentMessage | null, payload: Payload, peer: string): void;
  /** Settles the pending calls. The ports are dead by now. */
  protected abstract stop(): void;

  /** A process whose node has failed by itself still counts as alive, so that waiting for it reports the failure. */
  get isAlive(): boolean {
    return this.clock.isAlive;
  }

  /** Makes the nodes look at the date again. */
  wake(): void {
    for (const { running } of this.groups) running?.driver.schedule();
  }

  crash(): void {
    if (!this.isAlive) return;
    this.disk.powerLoss(this.run.newRandom(), { keepPerMille: 0, torn: false, garbles: false });
    this.end();
  }

  end(): void {
    if (!this.isAlive) return;
    detached(() => {
      this.clock.kill();
      this.disk.kill();
      this.run.network.crash(firstAddress(this.id));
      this.stop();
      this.#ended.resolve();
    });
  }

  protected createPorts(): Ports {
    const { clock } = this;
    return {
      clock,
      random: this.run.newRandom(),
      disk: this.disk.mount((body) => clock.asNode(body)),
      transport: this.#transport(),
    };
  }

  /** A process that fails to open ends. */
  protected opening(open: (done: (error: Error | null) => void) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      void this.ended.then(() => reject(new Error(`${this.id} was stopped while it was starting`)));
      open((error) => {
        if (error === null) return resolve();
        reject(error);
        this.end();
      });
    });
  }

  /** `where` names the group of a host. */
  protected checkDivergence(event: NodeEvent, raft: Raft | null | undefined, where = ""): void {
    const entry = event.type === "diverged" ? raft?.entryAt(event.index) : null;
    if (event.type === "diverged" && entry != null)
      this.run.fail(
        `a safety check failed: ${where}the results at ${event.index} differ between ${event.sides.join(" and ")}, for entry ${describeEntry(entry)}`,
      );
  }

  /** Reports the timers and migrations that have thrown. */
  protected reportFailures(node: Group | undefined, where = ""): void {
    for (const failure of node?.running?.execution?.leader?.failures?.() ?? []) this.run.reportError(where + failure);
  }

  #transport(): Transport {
    const inner = this.run.network.attach(firstAddress(this.id), this.clock);
    return {
      ...inner,
      send: (peer, channel, payload) => {
        const decoded = decodePayload(payload.slice());
        const message = decoded.ok && decoded.kind === "message" ? { from: this.id, to: nameAt(peer), ...decoded.message } : null;
        if (!inner.sendNoted(peer, channel, payload, message)) return false;
        this.sent(message, decoded, peer);
        return true;
      },
    };
  }
}

/** With its ports dead, closing a node settles its pending calls, but never gets to its events and its storage. */
export function stopNode(node: Group): void {
  if (node.state !== "removed") node.close(() => undefined);
  // A node that was already closing, and transferring its leadership, needs this to stop.
  node.fail("the node crashed");
  node.events.close();
  node.loader.close(emitWarning);
}

export function describeProgress({
  role,
  currentTerm,
  lastLogIndex,
  commitIndex,
  lastApplied,
  failure,
  warnings,
}: NodeStatus): string {
  const progress = `${role} in term ${currentTerm}, lastLogIndex ${lastLogIndex}, commitIndex ${commitIndex}, lastApplied ${lastApplied}`;
  return [failure === null ? progress : `failed: ${failure}`, ...warnings].join("; ");
}
