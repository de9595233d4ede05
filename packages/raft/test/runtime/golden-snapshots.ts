/**
 * Runs the snapshot policy of one node, without I/O. Sizes are in MiB, and times in seconds. The election timeout is 1 s.
 *
 *   node entries=100 log=64 max-log=256   starts a new node with these limits, which are also the defaults
 *        state=32                         it has a snapshot of this size
 *        rank=1 voters=3                  its position among the voters; a learner has rank=-1
 *        on-disk                          its state machine is on disk
 *        on-host                          it is a group of a host
 *   apply 150, apply 10 1                 applies this many entries, which are empty or have this size each
 *   barrier                               applies an entry that sets the log barrier
 *   write 4                               writes chunks of this size, as many as the policy allows without yielding
 *   verify 4                              reads this much of the file back
 *   finish 40, fail                       ends the snapshot in progress, with this size or with an error
 *   synced                                ends the sync of an on-disk state machine
 *   request                               asks for a snapshot, as a backup does
 *   sending on, sending off               starts or ends a transfer to a follower
 *   migrating on, migrating off           whether the next entries leave a migration incomplete
 *   disk steady 500                       prints the limit of the log on disk, at this load, if the volume is full at this size
 *   wait 1                                lets time pass
 */
import {
  countUntilDue,
  decide,
  decideRequest,
  isThrottled,
  type Limits,
  type Load,
  maxLogOnDisk,
  mayWait,
  mustCompactToBarrier,
  type Observation,
  turnMicros,
  type Writing,
  writesMore,
} from "../../src/runtime/group/snapshots/snapshot-policy.js";

const MEBIBYTE = 1024 * 1024;
const SECOND = 1_000_000;

type Mutable<T> = { -readonly [Field in keyof T]: T[Field] };

interface Progress extends Mutable<Writing> {
  readonly index: number;
  turn: "unknown" | "awaited" | "started";
  /** The last result of `isThrottled`, so that only changes are printed. */
  wasThrottled: boolean | null;
}

class Node {
  readonly output: string[] = [];
  readonly #limits: Limits;
  readonly #observation: Mutable<Observation> & { writing: Progress | null };
  readonly #rank: number;
  readonly #share: number;
  #syncIndex = 0;
  #isRequested = false;

  constructor(args: readonly string[]) {
    const named = new Map(args.map((arg) => arg.split("=") as [string, string]));
    const number = (name: string, fallback: number): number => Number(named.get(name) ?? fallback);
    this.#limits = {
      snapshotLogEntries: number("entries", 100),
      snapshotLogBytes: number("log", 64) * MEBIBYTE,
      maxSnapshotLogBytes: number("max-log", 256) * MEBIBYTE,
      electionTimeoutMs: 1000,
    };
    this.#rank = number("rank", 0);
    this.#share = this.#rank / number("voters", 3);
    this.#observation = {
      isOnDisk: named.has("on-disk"),
      isOnHost: named.has("on-host"),
      isShard: named.has("shard"),
      group: number("group", 0),
      logStart: 0,
      applied: 0,
      barrier: 0,
      isMigrating: false,
      snapshotIndex: 0,
      snapshotBytes: number("state", 0) * MEBIBYTE,
      entries: 0,
      bytes: 0,
      writing: null,
      isSyncing: false,
      isSending: false,
      sinceFailure: Number.POSITIVE_INFINITY,
    };
  }

  run(command: string, [first, second = "0"]: readonly string[]): void {
    const observation = this.#observation;
    const bytes = Number(first) * MEBIBYTE;
    if (command === "apply") this.#apply(Number(first), Number(second) * MEBIBYTE);
    else if (command === "barrier") {
      observation.barrier = observation.applied + 1;
      this.#apply(1, 0);
    } else if (command === "write") this.#write(bytes);
    else if (command === "verify") this.#writing.verifiedBytes += bytes;
    else if (command === "finish") this.#finish(bytes);
    else if (command === "fail") Object.assign(observation, { writing: null, sinceFailure: 0 });
    else if (command === "synced")
      Object.assign(observation, { isSyncing: false, snapshotIndex: this.#syncIndex, snapshotBytes: 0 });
    else if (command === "request") this.#request();
    else if (command === "sending") observation.isSending = first === "on";
    else if (command === "migrating") observation.isMigrating = first === "on";
    else if (command === "disk") this.#limitOnDisk(first as Load, Number(second) * MEBIBYTE);
    else if (command === "wait") observation.sinceFailure += Number(first) * SECOND;
    else throw new Error(`unknown command: ${command}`);
    this.#printPacing();
  }

  get #writing(): Progress {
    if (this.#observation.writing === null) throw new Error("no snapshot is in progress");
    return this.#observation.writing;
  }

  #apply(count: number, bytes: number): void {
    const observation = this.#observation;
    const backlog = Array<{ data: Uint8Array }>(count).fill({ data: new Uint8Array(bytes) });
    while (backlog.length > 0) {
      const { length } = backlog.splice(0, countUntilDue(this.#limits, observation, backlog));
      observation.applied += length;
      observation.entries += length;
      observation.bytes += length * bytes;
      this.output.push(`applies up to ${observation.applied}`);
      this.#runPolicy();
    }
  }

  #limitOnDisk(load: Load, volumeBytes: number): void {
    const limits = { ...this.#limits, maxTrailingBytes: 64 * MEBIBYTE, segmentBytes: 64 * MEBIBYTE };
    this.output.push(
      `trims beyond ${maxLogOnDisk(limits, this.#observation.snapshotBytes, load, volumeBytes || null) / MEBIBYTE} MiB`,
    );
  }

  #runPolicy(): void {
    const observation = this.#observation;
    if (mustCompactToBarrier(observation)) {
      observation.logStart = observation.barrier;
      this.output.push(`compacts the log up to ${observation.barrier}`);
    }
    const action = decide(this.#limits, observation);
    if (action === "take") this.#take();
    else if (action === "hurry") this.output.push("ends any pause");
    else if (action === "sync") {
      Object.assign(observation, { isSyncing: true, entries: 0, bytes: 0 });
      this.#syncIndex = observation.applied;
      this.output.push(`syncs its storage at ${observation.applied}`);
    }
  }

  #take(isUrgent = false): void {
    const observation = this.#observation;
    const sizes = { previousBytes: observation.snapshotBytes, expectedBytes: observation.snapshotBytes + observation.bytes };
    const progress = { writtenBytes: 0, verifiedBytes: 0, turn: "unknown", wasThrottled: null } as const;
    observation.writing = { ...sizes, ...progress, index: observation.applied, isUrgent };
    if (!observation.isOnDisk) Object.assign(observation, { entries: 0, bytes: 0 });
    this.output.push(`takes a snapshot at ${observation.applied}`);
  }

  #write(chunkBytes: number): void {
    let chunks = 0;
    do {
      chunks += 1;
      this.#writing.writtenBytes += chunkBytes;
    } while (writesMore(this.#observation.bytes, this.#writing, chunks * chunkBytes));
    this.output.push(`writes ${chunks} ${chunks === 1 ? "chunk" : "chunks"}`);
  }

  #finish(snapshotBytes: number): void {
    Object.assign(this.#observation, { snapshotIndex: this.#writing.index, snapshotBytes, writing: null });
    if (this.#isRequested) this.#request();
    this.#runPolicy();
  }

  #request(): void {
    const action = decideRequest(this.#observation);
    this.#isRequested = action === "wait";
    if (action === "take") this.#take(true);
    else if (action === "reuse") this.output.push(`responds with the snapshot at ${this.#observation.snapshotIndex}`);
    else {
      this.#writing.isUrgent = true;
      this.output.push(`waits for the snapshot at ${this.#writing.index}`);
    }
  }

  /** Prints what has changed about the pace of the snapshot in progress. */
  #printPacing(): void {
    const { writing } = this.#observation;
    if (writing === null) return;
    const micros = turnMicros(writing);
    if (micros !== null && writing.turn !== "started") {
      const waits = mayWait(this.#limits, this.#observation, this.#share);
      const seconds = ((this.#rank * micros) / SECOND).toFixed(1);
      if (waits && writing.turn === "unknown") this.output.push(`waits ${seconds} s for its turn`);
      if (!waits && writing.turn === "awaited") this.output.push("stops waiting for its turn");
      writing.turn = waits ? "awaited" : "started";
    }
    const throttled = isThrottled(this.#limits, this.#observation);
    if (throttled !== writing.wasThrottled) this.output.push(throttled ? "is throttled" : "is not throttled");
    writing.wasThrottled = throttled;
  }
}

export class GoldenSnapshots {
  #node = new Node([]);

  run(line: string): string {
    const [command = "", ...args] = line.split(/\s+/);
    if (command === "node") this.#node = new Node(args);
    else this.#node.run(command, args);
    return `${this.#node.output.splice(0).join("\n") || "ok"}\n`;
  }
}
