/**
 * One attempt to capture all versioned groups as a *consistent cut*: once the captures are restored, and their pending events have been
 * handled, each message between the groups has been applied exactly once.
 *
 * 1. It *prepares* each group: it finds a replica that serves a read. A group without one is skipped before anything is held.
 * 2. It holds the group list (../list/list-hold.ts), so that the set of groups stays as it is.
 * 3. It holds every versioned group (machine/versioned/holds.ts), which then starts no handler and logs no acknowledgement.
 * 4. Only then does it *capture* each group on its replica, after a linearizable read. That copies nothing, so it takes little time.
 * 5. Only then does it release the holds. It fails unless every hold has lasted. The captures are sent afterward.
 *
 * That suffices. An event that is delivered before any capture was emitted before its sender's hold, so the sender's capture has its
 * cause. An event that is acknowledged in a capture was delivered before the first capture, so the recipient's capture has its effect.
 * Any other event is pending, and is delivered again after a restore. Its recipient still has its key if it has applied it.
 *
 * The replicas' hosts do the work, each in one transfer (cut-source.ts).
 */
import { ByteReader, ByteWriter } from "../../../core/bytes.js";
import type { Index, MemberId } from "../../../core/types.js";
import { shown } from "../../api/given-options.js";
import { memberName } from "../../member-id.js";
import { asError, type Task, together } from "../../task.js";
import { type CutReply, type CutRequest, cutReply, cutRequest, MAX_CUT_GROUPS } from "../../wire/cut-steps.js";
import { chunksOf, isRemoved, listOf, type Root, started } from "../common/host-view.js";
import type { GroupRecord } from "../list/group-record.js";
import type { ListHolds } from "./list-holds.js";
import type { GroupFailure } from "./manifest.js";
import type { Replicas } from "./replicas.js";
import { ROUNDS, type Run } from "./run.js";
import type { Transfer, Transfers } from "./transfers.js";

export interface CutParts {
  readonly root: Root;
  readonly transfers: Transfers;
  readonly listHolds: ListHolds;
  readonly replicas: Replicas;
  readonly run: Run;
}

/** A versioned group, and the host that captures it. */
export interface Captured {
  readonly record: GroupRecord;
  readonly host: MemberId;
}

export class Cut {
  readonly #parts: CutParts;
  readonly #number: number;
  readonly #transfers = new Map<MemberId, Transfer>();
  /** These three are by group. */
  readonly #versioned = new Map<number, Captured>();
  readonly #unversioned = new Map<number, GroupRecord>();
  readonly #unavailable = new Map<number, GroupFailure>();
  #listHold: Index | null = null;

  constructor(parts: CutParts) {
    this.#parts = parts;
    this.#number = parts.root.hostProcess.random.nextUint32();
  }

  get captured(): readonly Captured[] {
    return [...this.#versioned.values()];
  }

  /** The names of the groups that have no events and no keys. They are saved after the cut. */
  get unversioned(): readonly string[] {
    return Array.from(this.#unversioned.values(), ({ name }) => name);
  }

  get unavailable(): readonly GroupFailure[] {
    return [...this.#unavailable.values()];
  }

  /** Throws if the captures are no cut. Call `close` in any case. */
  *take(): Task<void> {
    const { root, run, listHolds, replicas } = this.#parts;
    let left = [...listOf(started(root)).groups];
    for (let round = 0; round < ROUNDS && left.length > 0; round += 1) {
      if (round > 0) yield* run.pauseBeforeRetry();
      yield* replicas.survey();
      yield* this.#prepare(left);
      left = left.filter(({ group }) => this.#unavailable.has(group) && !isRemoved(root, group));
    }
    this.#listHold = yield* listHolds.acquire(run);
    yield* this.#catchUpWithList();
    yield* this.#onAll("hold");
    yield* this.#onAll("capture");
    // The list comes last, or the holds of a second backup could replace these.
    yield* this.#onAll("release");
    if (!(yield* listHolds.release(this.#listHold))) throw new Error("the hold of the list of groups has lapsed");
  }

  /** Opens the transfer of a capture, and returns it with its first chunk. */
  open({ record, host }: Captured): { readonly transfer: Transfer; readonly first: Uint8Array } {
    const writer = new ByteWriter();
    writer.u32(this.#number);
    return { transfer: this.#parts.transfers.open(host, "capture", record.group, this.#parts.run), first: writer.finish() };
  }

  /** Makes the hosts release whatever they still hold, and drop their captures. */
  close(): void {
    for (const transfer of this.#transfers.values()) transfer.close();
    if (this.#listHold !== null) this.#parts.listHolds.abandon(this.#listHold);
  }

  /** Groups may have come and gone before the list was held. */
  *#catchUpWithList(): Task<void> {
    const list = listOf(started(this.#parts.root));
    if (list.reservations.restore !== null) throw new Error("a restore has begun");
    const [replacement] = list.reservations.replacements;
    if (replacement !== undefined) throw new Error(`the group ${shown(replacement.name)} is being replaced`);
    const known = [this.#versioned, this.#unversioned, this.#unavailable];
    for (const groups of known) for (const group of groups.keys()) if (!list.has(group)) groups.delete(group);
    const created = [...list.groups].filter(({ group }) => !known.some((groups) => groups.has(group)));
    for (const record of created) this.#parts.replicas.addNew(record);
    yield* this.#prepare(created);
    const [failure] = created.flatMap(({ group }) => this.#unavailable.get(group) ?? []);
    if (failure !== undefined) throw new Error(`the new group ${shown(failure.name)} does not serve yet: ${failure.reason}`);
  }

  /** Tries the voters of each group in turn. */
  *#prepare(records: readonly GroupRecord[]): Task<void> {
    const { replicas } = this.#parts;
    const untried = new Map<GroupRecord, MemberId[]>();
    for (const record of records)
      try {
        untried.set(record, [...replicas.votersToAsk(record.group)]);
      } catch (error) {
        this.#unavailable.set(record.group, { name: record.name, reason: asError(error).message });
      }
    while (untried.size > 0) {
      const tries = Array.from(untried, ([record, hosts]) => ({ record, host: hosts.shift() as MemberId }));
      const { unversioned, failures } = yield* this.#ask("prepare", tries);
      for (const each of tries) {
        const [{ record }, reason] = [each, failures.get(each.record.group)];
        if (reason === undefined || untried.get(record)?.length === 0) untried.delete(record);
        this.#unavailable.delete(record.group);
        if (reason !== undefined) this.#unavailable.set(record.group, { name: record.name, reason });
        else if (unversioned.has(record.group)) this.#unversioned.set(record.group, record);
        else this.#versioned.set(record.group, each);
      }
    }
  }

  *#onAll(step: CutRequest["step"]): Task<void> {
    const { failures } = yield* this.#ask(step, this.captured);
    const failed = this.captured.filter(({ record }) => failures.has(record.group));
    // After a failed hold or capture, a host skips its other groups, which may have the same fault.
    for (const { record, host } of failed) this.#parts.replicas.suspect(host, step === "release" ? record.group : undefined);
    const [first] = failed;
    if (first !== undefined)
      throw new Error(`the ${step} of the group ${shown(first.record.name)} has failed: ${failures.get(first.record.group)}`);
  }

  /** Returns once every host has done the step for all its groups, or has failed. */
  *#ask(
    step: CutRequest["step"],
    groups: readonly Captured[],
  ): Task<{ unversioned: Set<number>; failures: Map<number, string> }> {
    const [unversioned, failures] = [new Set<number>(), new Map<number, string>()];
    const askHost = function* (this: Cut, host: MemberId, own: readonly number[]): Task<void> {
      try {
        for (const some of chunksOf(own, MAX_CUT_GROUPS)) {
          const reply = yield* this.#roundTrip(host, { step, groups: some });
          for (const group of reply.unversioned) unversioned.add(group);
          for (const { group, reason } of reply.failures) failures.set(group, `on ${memberName(host)}, ${reason}`);
        }
      } catch (error) {
        this.#parts.replicas.suspect(host);
        for (const group of own) failures.set(group, asError(error).message);
      }
    };
    const bodies = Array.from(
      Map.groupBy(groups, ({ host }) => host),
      ([host, own]) =>
        askHost.bind(
          this,
          host,
          own.map(({ record }) => record.group),
        ),
    );
    yield* together(bodies, bodies.length);
    this.#parts.run.check();
    return { unversioned, failures };
  }

  /** A transfer that has failed is replaced. The next job lacks the holds of the first, and so fails the later steps. */
  *#roundTrip(host: MemberId, request: CutRequest): Task<CutReply> {
    const { transfers, run } = this.#parts;
    const transfer = this.#transfers.getOrInsertComputed(host, () => transfers.open(host, "cut", this.#number, run));
    const writer = new ByteWriter();
    cutRequest.write(writer, request);
    try {
      return cutReply.read(new ByteReader((yield* transfer.roundTrip(writer.finish())).data));
    } catch (error) {
      transfer.close();
      this.#transfers.delete(host);
      throw error;
    }
  }
}
