/**
 * A host's part in a cut (cut.ts): it holds and captures some groups through its replicas, and then sends the captures.
 *
 * The holds and captures last only as long as the job `cut`, so they end soon after the host that takes the backup is lost. If this
 * host is lost too, the groups' leaders let the holds lapse.
 */
import { ByteReader, ByteWriter } from "../../../core/bytes.js";
import type { Micros } from "../../../core/types.js";
import type { ProposeResult } from "../../api/node.js";
import { URGENT_CALLER } from "../../api/node-call-options.js";
import type { Group } from "../../group/group.js";
import type { BackupSource } from "../../group/online-backup.js";
import { deadline, submitProposal, submitRead } from "../../group/requests.js";
import { AbortableCall } from "../../process/abortable-call.js";
import { asError, call, runTask, type Task, together } from "../../task.js";
import { builtInResult, encodeBuiltIn } from "../../wire/built-in-calls.js";
import { type CutReply, type CutRequest, cutReply, cutRequest, MAX_CUT_REASON_CHARACTERS } from "../../wire/cut-steps.js";
import type { Root } from "../common/host-view.js";
import { RENEWAL_MICROS, repeating } from "./list-holds.js";
import type { JobContext } from "./transfers.js";

/** Enough groups to share the syncs of the log, and few enough to keep the turns short. */
const MAX_CONCURRENT = 128;
/** Holds are renewed only this soon after a sign of life, so that those of a lost backup end within 30 s. */
const ALIVE_MICROS = 3_000_000;

interface Local {
  readonly waiters: { whenOpen(call: AbortableCall, group: number, outcome: "executed"): Task<{ readonly node: Group }> };
}

interface Held {
  readonly node: Group;
  readonly id: number;
  renewedAt: Micros;
}

/** What a host keeps for one cut, by group. */
interface Share {
  readonly holds: Map<number, Held>;
  readonly captures: Map<number, BackupSource>;
  hasFailed: boolean;
}

export class CutSource {
  readonly #root: Root;
  readonly #local: Local;
  /** By the host that takes the backup, and its number for the cut. */
  readonly #shares = new Map<string, Share>();

  constructor(root: Root, local: Local) {
    this.#root = root;
    this.#local = local;
  }

  /** The job `cut`, whose subject is the number of the cut. It ends only when it is cancelled. */
  *serve(job: JobContext): Task<never> {
    const key = `${job.group} ${job.from}`;
    const share: Share = { holds: new Map(), captures: new Map(), hasFailed: false };
    const renewals = new AbortableCall(this.#root);
    this.#shares.set(key, share);
    runTask(() => this.#renew(renewals, share, job), ignore);
    try {
      for (let input = job.first; ;) {
        const writer = new ByteWriter();
        cutReply.write(writer, yield* this.#step(job.run, share, cutRequest.read(new ByteReader(input))));
        input = yield* job.reply(writer.finish());
      }
    } finally {
      renewals.abort("aborted");
      // A job that has replaced this one has the same key.
      if (this.#shares.get(key) === share) this.#shares.delete(key);
      for (const { close } of share.captures.values()) close();
      runTask(() => forEach([...share.holds.keys()], (group) => release(share, group)), ignore);
    }
  }

  /** A capture can be read only once. */
  takeCapture({ group, from, first }: JobContext): BackupSource {
    const captures = this.#shares.get(`${new ByteReader(first).u32()} ${from}`)?.captures;
    const capture = captures?.get(group);
    if (capture === undefined) throw new Error("its capture was lost");
    captures?.delete(group);
    return capture;
  }

  *#step(run: AbortableCall, share: Share, { step, groups }: CutRequest): Task<CutReply> {
    const unversioned: number[] = [];
    const failures = yield* forEach(
      groups,
      function* (this: CutSource, group: number): Task<void> {
        run.check();
        if (step === "release") return yield* release(share, group);
        if (step === "capture") return yield* untilFailure(share, capture(run, share, group));
        if (step === "hold") return yield* untilFailure(share, hold(share, this.#replicaOf(run, group)));
        const node = yield* this.#replicaOf(run, group);
        // The read also wakes a quiescent group, and lets a lagging replica catch up before anything is held.
        yield* run.wait((done) => submitRead(node, "linearizable", undefined, done));
        if (node.executor === null) unversioned.push(group);
      }.bind(this),
    );
    return { unversioned, failures };
  }

  /** A group that has just been created may still be opening. */
  *#replicaOf(run: AbortableCall, group: number): Task<Group> {
    const open = (own: AbortableCall) => this.#local.waiters.whenOpen(own, group, "executed");
    const { node } = yield* run.detached(open, { expiresAt: deadline(this.#root, undefined) });
    if (node.isNonMember) throw new Error("the group has no replica");
    return node;
  }

  *#renew(run: AbortableCall, { holds }: Share, job: JobContext): Task<void> {
    const root = this.#root;
    const isDue = ({ renewedAt }: Held): boolean => root.clock.now() - renewedAt >= RENEWAL_MICROS;
    const renew = function* (held: Held): Task<void> {
      const now = root.clock.now();
      if (now - job.heardAt() > ALIVE_MICROS) return;
      // A hold that has lapsed stays so, and its release reports that.
      yield* propose(held.node, encodeBuiltIn({ kind: "renewHold", id: held.id }));
      held.renewedAt = now;
    };
    while (!root.hasStopped) {
      yield* run.pause();
      yield* forEach([...holds.values().filter(isDue)], renew);
    }
  }
}

/** One failure is enough to fail the cut. To wait for each further group could pause the handlers of the held ones for minutes. */
function* untilFailure(share: Share, task: Task<void>): Task<void> {
  if (share.hasFailed) return;
  try {
    yield* task;
  } catch (error) {
    share.hasFailed = true;
    throw error;
  }
}

/** An abort does not interrupt it, because only the hold's ID can release the group before the hold lapses. */
function* hold({ holds }: Share, replica: Task<Group>): Task<void> {
  const node = yield* replica;
  // Any other state machine would take the command for one of the program's.
  if (node.executor === null) throw new Error("its state machine is not versioned");
  const renewedAt = node.clock.now();
  holds.set(node.number, { node, renewedAt, id: (yield* propose(node, encodeBuiltIn({ kind: "hold" }))) as number });
}

function* capture(run: AbortableCall, { holds, captures }: Share, group: number): Task<void> {
  const node = holds.get(group)?.node;
  if (node === undefined) throw new Error("it is not held");
  captures.set(group, yield* run.wait<BackupSource>((done) => node.captureBackup(node.clock.date?.() ?? "", done)));
}

function* release({ holds }: Share, group: number): Task<void> {
  const held = holds.get(group);
  holds.delete(group);
  if (held === undefined || (yield* propose(held.node, encodeBuiltIn({ kind: "releaseHold", id: held.id }))) !== true)
    throw new Error("its hold has lapsed");
}

function propose(node: Group, command: Uint8Array): Task<unknown> {
  return repeating(function* () {
    const { result } = yield* call<ProposeResult>((done) => submitProposal(node, command, undefined, done, URGENT_CALLER));
    const refusal = node.proposals.refusalIn?.(result) ?? null;
    if (refusal !== null) throw refusal;
    return builtInResult(result);
  });
}

/** Returns the failures. */
function* forEach<Item>(items: readonly Item[], body: (item: Item) => Task<void>): Task<{ group: Item; reason: string }[]> {
  const failures: { group: Item; reason: string }[] = [];
  const attempt = function* (item: Item): Task<void> {
    try {
      yield* body(item);
    } catch (error) {
      failures.push({ group: item, reason: asError(error).message.slice(0, MAX_CUT_REASON_CHARACTERS).toWellFormed() });
    }
  };
  yield* together(
    items.map((item) => () => attempt(item)),
    MAX_CONCURRENT,
  );
  return failures;
}

function ignore(): void {}
