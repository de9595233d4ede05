/**
 * Checks that all nodes apply the same commands in the same order (docs/internals/invariants.md: Apply order, Exactly once). The
 * simulator observes every apply, so it knows the global order. It can compare each node's state and each client response with
 * that order directly, without a search.
 *
 * Each command is prefixed with an operation number. A wrapper around the user's state machine strips the number, reports the
 * command here, and stores its position in the order in each snapshot.
 *
 * For a versioned machine, the order consists of the entries that leaders computed (checked-executor.ts). This file then also
 * checks Fresh base: no entry is applied after an entry that its leader did not take into account.
 */
import { ByteReader, ByteWriter } from "../../core/bytes.js";
import type { Index, Term } from "../../core/types.js";
import { EXECUTOR, type Executor, executorOf } from "../../runtime/api/executor.js";
import type { Slots } from "../../runtime/api/slots.js";
import type { CommittedEntry, DurableStorage, Results, StateMachine } from "../../runtime/api/state-machine.js";
import { crc32c } from "../../runtime/crc32c.js";
import type { Surroundings } from "../ports/controlled-globals.js";
import { type StateMachineDisk, type StateMachineDiskTiming, storageOn } from "../ports/state-machine-disk.js";
import type { Culprit } from "../reference/trace.js";
import type { Evidence } from "../reports/evidence.js";
import type { SimulatedProcess } from "../workloads/workload.js";
import { checkedExecutor, isAhead, slotsOf } from "./checked-executor.js";
import { FIRST_SHARED, NUMBER_BYTES, numbered, numberOf, OWN_OPERATION } from "./numbering.js";

const EMPTY = new Uint8Array(0);

/** One command in the order that all nodes share. */
export interface Applied {
  readonly index: Index;
  readonly term: Term;
  readonly operation: number;
  readonly command: Uint8Array;
  readonly digest: number;
  /** The checksum of the result, which must be the same on every node. */
  readonly resultDigest: number;
  /** Checksum of this command and all before it. */
  readonly chain: number;
}

/** The program that one process runs. */
export interface Code {
  /** Selects the definition: 0 is the workload's `stateMachine`, and the rest are its `deploys`. */
  readonly deployed: number;
  readonly surroundings: Surroundings;
}

/** Without `owner`, it creates a machine that is used only for comparison. */
type NewMachine<Machine> = (owner?: SimulatedProcess, deployed?: number) => Machine;

export class ApplyOrderChecker<Machine extends StateMachine> {
  readonly #complain: (text: string) => never;
  readonly #newMachine: NewMachine<Machine>;
  readonly #invariant: ((machine: Machine) => string | null) | null;
  /** In increasing index order, with gaps where the log has entries other than commands. */
  readonly order: Applied[] = [];
  readonly #positions = new Map<number, number>();
  /** The checksum of the result in each operation's slot. */
  readonly #results = new Map<number, number>();
  /** The operations in each shared entry that a leader has computed, by slot. */
  readonly #shared: (readonly number[])[] = [];
  /** Checksums of whole states, by the number of commands applied. */
  readonly #states = new Map<number, number>();
  /** The position that each entry of a versioned machine was computed for, by the entry's checksum. */
  readonly #computedFor = new Map<number, number>();
  /** Called when the first node applies an operation. */
  onFirst: ((operation: number, index: Index) => void) | null = null;
  /** Called when a node has applied a migration. */
  onMigrated: ((version: number) => void) | null = null;
  /** Set while a failing run is replayed to explain it. */
  evidence: Evidence | null = null;
  /** Set if the first complaint is about one node's state machine. */
  culprit: Culprit | undefined;

  constructor(
    newMachine: NewMachine<Machine>,
    invariant: ((machine: Machine) => string | null) | null,
    complain: (text: string) => never,
  ) {
    this.#newMachine = newMachine;
    this.#invariant = invariant;
    this.#complain = complain;
  }

  /** Creates a state machine for one process. `disk` makes it an on-disk state machine, and `slices` makes some commands slow. */
  machineFor(
    owner: SimulatedProcess,
    disk: { readonly at: StateMachineDisk; readonly timing: StateMachineDiskTiming } | null,
    slices: Slices | null = null,
    code: Code | null = null,
  ): CheckedMachine<Machine> {
    const newInner = (): Machine => this.#newMachine(owner, code?.deployed);
    return new CheckedMachine(owner.node, newInner, this, { disk, slices, surroundings: code?.surroundings ?? null });
  }

  /** Wraps the executor of a node's machine. */
  executorFor(name: string, inner: Executor, surroundings: Surroundings | null, position: () => number): Executor {
    return checkedExecutor(inner, {
      name,
      surroundings,
      position,
      blame: (operation) => this.blame(operation),
      contains: (operation) => this.positionOf(operation) >= 0 && this.positionOf(operation) < position(),
      computed: (operations, data, at) => {
        const entry = numbered(
          operations.length > 1 ? FIRST_SHARED + this.#shared.push(operations) - 1 : (operations[0] as number),
          data,
        );
        const digest = crc32c(entry);
        // Two entries may have the same checksum, and the later position is the weaker claim.
        this.#computedFor.set(digest, Math.max(at, this.#computedFor.get(digest) ?? 0));
        return entry;
      },
      complain: this.#complain,
    });
  }

  /** Reports a read in the middle of a batch. Batches must appear atomic. */
  sawPart(name: string): never {
    return this.#complain(`the state of ${name} was read or replaced between two slices of a command`);
  }

  #accuse(node: string, index: Index, text: string): never {
    this.culprit ??= { node, index };
    return this.#complain(text);
  }

  /** Names an operation in a complaint, and makes the report show it. */
  blame(operation: number): string {
    const operations = this.operationsOf(operation);
    if (this.evidence !== null) this.evidence.blamed ??= operations[0] as number;
    return `operation${operations.length > 1 ? "s" : ""} ${operations.join(", ")}`;
  }

  /** The position of an operation in the order, or -1 if no node has applied it. */
  positionOf(operation: number): number {
    return this.#positions.get(operation) ?? -1;
  }

  /** The checksum of the result that an applied operation's caller must get. */
  resultDigestOf(operation: number): number | undefined {
    return this.#results.get(operation);
  }

  /** The operation in each slot of an entry that has this number. */
  operationsOf(number: number): readonly number[] {
    return this.#shared[number - FIRST_SHARED] ?? [number];
  }

  /** Records that a node applied `entry` as command number `position`. Returns the checksum of all commands so far. */
  applied(name: string, position: number, entry: CommittedEntry, result: Uint8Array | undefined, slots: Slots | null): number {
    const known = this.order[position];
    const operation = numberOf(entry.data);
    const digest = crc32c(entry.data);
    const resultDigest = crc32c(result ?? EMPTY);
    if (known === undefined) {
      const before = this.order[position - 1];
      if (before === undefined ? position !== 0 : before.index >= entry.index)
        this.#accuse(
          name,
          entry.index,
          `${name} applied index ${entry.index} out of order, after another node applied index ${before?.index ?? "nothing"}`,
        );
      // An earlier position is possible: the session of a previous command in the batch may have expired.
      if (position > (this.#computedFor.get(digest) ?? position))
        this.#accuse(
          name,
          entry.index,
          `${this.blame(operation)} at index ${entry.index} was computed before the entries that precede it were applied`,
        );
      const chain = chained(before?.chain ?? 0, digest);
      this.order.push({
        index: entry.index,
        term: entry.term,
        operation,
        command: entry.data.slice(NUMBER_BYTES),
        digest,
        resultDigest,
        chain,
      });
      for (const [slot, each] of this.operationsOf(operation).entries()) {
        if (each === OWN_OPERATION) continue;
        if (this.#positions.has(each))
          this.#accuse(name, entry.index, `${this.blame(each)} is in the log twice, the second time at index ${entry.index}`);
        this.#positions.set(each, position);
        this.#results.set(each, slots === null ? resultDigest : crc32c(slots.resultAt(slot)));
        this.onFirst?.(each, entry.index);
      }
      return chain;
    }
    if (known.index !== entry.index || known.term !== entry.term || known.digest !== digest) {
      this.#accuse(
        name,
        entry.index,
        `${name} applied ${this.blame(operation)} at index ${entry.index} of term ${entry.term}, but another node applied ` +
          `operation ${known.operation} at index ${known.index} of term ${known.term}`,
      );
    }
    if (known.resultDigest !== resultDigest)
      this.#accuse(
        name,
        entry.index,
        `${name} returned a different result than another node for ${this.blame(operation)} at index ${entry.index}`,
      );
    return known.chain;
  }

  checkInvariant(name: string, machine: Machine, appliedIndex: Index): void {
    // The other members check the same state.
    if (isAhead(executorOf(machine))) return;
    const wrong = this.#invariant?.(machine) ?? null;
    if (wrong !== null) this.#accuse(name, appliedIndex, `the state of ${name} is wrong: ${wrong}`);
  }

  /** Checks that a restored snapshot matches the global order at its position. */
  restored(name: string, count: number, appliedIndex: Index, chain: number): void {
    const last = this.order[count - 1];
    if (count === 0 ? chain !== 0 : last === undefined || last.chain !== chain || last.index !== appliedIndex)
      this.#accuse(
        name,
        appliedIndex,
        `${name} restored a snapshot of ${count} commands up to index ${appliedIndex}, a state that never existed`,
      );
  }

  /** Checks that every node has the same state after the same number of commands. */
  sawState(name: string, position: number, digest: number): void {
    const known = this.#states.get(position);
    if (known === undefined) this.#states.set(position, digest);
    else if (known !== digest)
      this.#accuse(
        name,
        this.order[position - 1]?.index ?? 0,
        `the state of ${name} after ${position} commands differs from another node's after the same commands`,
      );
  }

  /**
   * Applies all commands to a fresh machine, and calls `visit` before the first one (position 0) and after each. Throws what the
   * machine throws.
   */
  replay(visit: (position: number, machine: Machine) => void): void {
    const machine = this.#newMachine();
    visit(0, machine);
    for (const [position, { index, term, command, resultDigest, operation }] of this.order.entries()) {
      const [result] = machine.apply([{ index, term, data: command }]);
      if (crc32c(result ?? EMPTY) !== resultDigest)
        this.#complain(
          `${this.blame(operation)} returns a different result when it is replayed on its own than it did on the nodes`,
        );
      visit(position + 1, machine);
    }
  }
}

function chained(chain: number, digest: number): number {
  return (Math.imul(chain ^ digest, 0x5bd1e995) ^ (chain >>> 13)) >>> 0;
}

/** Simulates slow commands. Between two slices of a command, time passes and the node does other work. */
export interface Slices {
  /** How many slices a command takes; 1 for most. */
  readonly of: (operation: number) => number;
  /** Called after each slice. */
  readonly done: () => void;
}

interface MachineSetting {
  readonly disk?: { readonly at: StateMachineDisk; readonly timing: StateMachineDiskTiming } | null;
  readonly slices?: Slices | null;
  readonly surroundings?: Surroundings | null;
}

/** Wraps the user's state machine, and tracks its position in the global order. */
export class CheckedMachine<Machine extends StateMachine> implements StateMachine {
  #inner: Machine;
  readonly applyInSteps?: (entries: readonly CommittedEntry[]) => Iterator<unknown, Results, undefined>;
  #isBetweenSlices = false;
  readonly durable?: DurableStorage;
  readonly [EXECUTOR]: Executor | undefined;
  readonly #newInner: () => Machine;
  /**
   * The state that a snapshot is being restored into. The current state stays in use until then. Only for machines that keep
   * their state on disk.
   */
  #staged: CheckedMachine<Machine> | null = null;
  readonly #name: string;
  readonly #applyOrder: ApplyOrderChecker<Machine>;
  /** How many commands the state contains. */
  position = 0;
  /** Index of the newest command that was applied or restored. */
  appliedIndex: Index = 0;
  chain = 0;
  #hasHead = false;
  #digest = 0;

  constructor(
    name: string,
    newInner: () => Machine,
    applyOrder: ApplyOrderChecker<Machine>,
    { disk = null, slices = null, surroundings = null }: MachineSetting = {},
  ) {
    this.#name = name;
    this.#newInner = newInner;
    this.#inner = newInner();
    this.#applyOrder = applyOrder;
    const executor = executorOf(this.#inner);
    this[EXECUTOR] = executor && applyOrder.executorFor(name, executor, surroundings, () => this.position);
    if (slices !== null) this.applyInSteps = (entries) => this.#applySliced(entries, slices);
    if (disk === null) return;
    const state = {
      chunks: () => this.snapshot(),
      fill: (chunks: readonly Uint8Array[]): void => {
        for (const [index, chunk] of chunks.entries()) this.#fill(chunk, index === chunks.length - 1);
      },
      beginRestore: (): void => {
        this.#staged = new CheckedMachine(this.#name, this.#newInner, this.#applyOrder);
      },
    };
    this.durable = storageOn(disk.at, state, disk.timing);
  }

  get inner(): Machine {
    return this.#isBetweenSlices ? this.#applyOrder.sawPart(this.#name) : this.#inner;
  }

  *#applySliced(entries: readonly CommittedEntry[], slices: Slices): Generator<void, Results, undefined> {
    const results: (Uint8Array | undefined)[] = [];
    for (const entry of entries) {
      for (let left = slices.of(numberOf(entry.data)); left > 1; left -= 1) {
        this.#isBetweenSlices = true;
        slices.done();
        yield;
      }
      this.#isBetweenSlices = false;
      results.push(...this.apply([entry]));
    }
    return results;
  }

  apply(entries: readonly CommittedEntry[]): Results {
    const commands = entries.map(({ index, term, data }) => ({ index, term, data: data.subarray(NUMBER_BYTES) }));
    const { evidence } = this.#applyOrder;
    evidence?.applying(
      this.#name,
      this.position,
      entries.map(({ index, data }) => ({
        index,
        operations: this.#applyOrder.operationsOf(numberOf(data)),
        command: data.slice(NUMBER_BYTES),
      })),
    );
    const before = this.#stateVersion;
    const results = this.inner.apply(commands);
    if (before > 0 && this.#stateVersion > before) this.#applyOrder.onMigrated?.(this.#stateVersion);
    evidence?.applied(this.#name, this.inner, results);
    for (const [at, entry] of entries.entries()) {
      this.chain = this.#applyOrder.applied(this.#name, this.position, entry, results[at], slotsOf(this.inner, results[at]));
      this.position += 1;
      this.appliedIndex = entry.index;
    }
    this.#applyOrder.checkInvariant(this.#name, this.inner, this.appliedIndex);
    return results;
  }

  get #stateVersion(): number {
    return this[EXECUTOR]?.status().stateVersion ?? 0;
  }

  snapshot(): Iterable<Uint8Array> {
    const head = new ByteWriter();
    head.u64(this.position);
    head.u64(this.appliedIndex);
    head.u32(this.chain);
    const first = head.finish();
    const { position } = this;
    this.#showState();
    const chunks = this.inner.snapshot();
    const done = (digest: number): void => this.#sawState(position, digest);
    return (function* () {
      yield first;
      let digest = 0;
      for (const chunk of chunks) {
        digest = crc32c(chunk, 0, chunk.length, digest);
        yield chunk;
      }
      done(digest);
    })();
  }

  restore(chunk: Uint8Array, last: boolean): void {
    const aside = this.#staged;
    if (aside === null) return this.#fill(chunk, last);
    aside.restore(chunk, last);
    if (!last) return;
    this.#staged = null;
    if (this.#isBetweenSlices) this.#applyOrder.sawPart(this.#name);
    this.#inner = aside.inner;
    this.position = aside.position;
    this.appliedIndex = aside.appliedIndex;
    this.chain = aside.chain;
  }

  #fill(chunk: Uint8Array, last: boolean): void {
    if (this.#hasHead) {
      this.inner.restore(chunk, last);
      this.#digest = crc32c(chunk, 0, chunk.length, this.#digest);
    } else {
      this.#hasHead = true;
      const reader = new ByteReader(chunk);
      this.position = reader.u64();
      this.appliedIndex = reader.u64();
      this.chain = reader.u32();
      // For a snapshot without chunks, StateMachine.restore is called once with an empty chunk.
      if (last) this.inner.restore(EMPTY, true);
    }
    if (last) {
      this.#showState();
      this.#applyOrder.restored(this.#name, this.position, this.appliedIndex, this.chain);
      // The snapshot may be one without a state (see #sawState), so compare what it has produced.
      if (this.position === 0) this.compareState();
      else this.#sawState(this.position, this.#digest);
      this.#applyOrder.checkInvariant(this.#name, this.inner, this.appliedIndex);
    }
  }

  /** Compares the current state with that of other nodes at the same position. */
  compareState(): void {
    this.#showState();
    let digest = 0;
    for (const chunk of this.inner.snapshot()) digest = crc32c(chunk, 0, chunk.length, digest);
    this.#sawState(this.position, digest);
  }

  /** Before its first entry, a versioned machine has no replicated state: its snapshot omits `initial`. */
  #sawState(position: number, digest: number): void {
    if (position > 0 || this[EXECUTOR] === undefined) this.#applyOrder.sawState(this.#name, position, digest);
  }

  #showState(): void {
    this.#applyOrder.evidence?.sawState(this.#name, this.position, this.inner);
  }
}
