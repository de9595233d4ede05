/**
 * Restores one object into its shard. This host sends the object to the shard's leader, which logs it whole, so the other objects of the
 * shard neither change nor wait (machine/shards/object-migrations.ts).
 */
import { ByteReader, ByteWriter } from "../../../core/bytes.js";
import { EMPTY_BYTES, type MemberId } from "../../../core/types.js";
import { type Executor, executorOf } from "../../api/executor.js";
import { shown } from "../../api/given-options.js";
import type { ProposeResult } from "../../api/node.js";
import { MAX_GROUP_NAME_BYTES } from "../../api/options.js";
import { Refusal } from "../../api/refusal.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { Group } from "../../group/group.js";
import { notExecuted, unknownOutcome } from "../../group/outcomes.js";
import { submitProposal } from "../../group/requests.js";
import { throwIfStopped } from "../../process/abortable-call.js";
import { asError, call, type Task } from "../../task.js";
import { builtInResult, encodeBuiltIn } from "../../wire/built-in-calls.js";
import { flag, struct, text } from "../../wire/fields.js";
import { electionTimeouts } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { GroupRecord } from "../list/group-record.js";
import { nameOfObject, type ObjectName } from "../list/object-names.js";
import { isShard } from "../list/shards.js";
import type { Found } from "../objects/object-finder.js";
import { type GroupRestorer, groupExists, type RestorerParts } from "./group-restorer.js";
import { ROUNDS, type Run } from "./run.js";
import { CHUNK_BYTES, type JobContext, type Transfer } from "./transfers.js";

/** The first chunk of the job `object`. The object's own chunks follow, and then an empty one. */
const opening = struct({ object: text(MAX_GROUP_NAME_BYTES), mayReplace: flag });
/** How often the leader is asked whether it has stored the object. */
const POLL_MICROS = 20_000;

/** Whether the loaded backup of a shard has the object with this full name. */
export function hasObject(shard: StateMachine | null, name: string): boolean {
  return shard !== null && executorOf(shard)?.exportObject?.(nameOfObject({ name })) != null;
}

/** `source` has loaded the object's backup, or that of its shard. Returns the shard. */
export function* restoreObject(
  run: Run,
  parts: RestorerParts,
  restorer: GroupRestorer,
  { object, source, mayReplace }: { object: ObjectName; source: Executor | undefined; mayReplace: boolean },
): Task<GroupRecord> {
  const name = nameOfObject(object);
  const chunks = source?.exportObject?.(source.shard === undefined ? undefined : name) ?? null;
  if (chunks === null) throw new Refusal(`the backup has no object ${shown(object.name)}: check the name and the backup`);
  const shard = yield* findShard(run, parts, object);
  const writer = new ByteWriter();
  opening.write(writer, { object: name, mayReplace });
  const transfer = yield* openOnLeader(run, parts, restorer, shard, writer.finish());
  let result: Uint8Array;
  try {
    for (const chunk of chunks)
      for (let at = 0; at < chunk.length; at += CHUNK_BYTES) yield* transfer.roundTrip(chunk.subarray(at, at + CHUNK_BYTES));
    result = (yield* transfer.roundTrip()).data;
  } catch (cause) {
    run.check();
    const message = `the object ${shown(object.name)} may not have been restored: ${asError(cause).message}`;
    throw unknownOutcome("failed", message, { retry: "now", cause });
  } finally {
    transfer.close();
  }
  const refusal = source?.refusalIn?.(result) ?? null;
  if (refusal !== null) throw refusal.reason === "groupExists" ? groupExists(object.name, { mayReplace, part: null }) : refusal;
  try {
    builtInResult(result);
  } catch (error) {
    throw new Refusal(`${shown(object.name)} is unchanged: ${asError(error).message}`);
  }
  return shard;
}

/** Creates the shard if necessary, as the object's first command would. */
function* findShard(run: Run, { root, findObject }: RestorerParts, object: ObjectName): Task<GroupRecord> {
  const expiresAt = root.clock.now() + electionTimeouts(root, TIMEOUTS.restoreStop);
  const found = yield* run.request<Found>((done) => findObject(object, encodeBuiltIn({ kind: "migrate" }), expiresAt, done));
  if ("group" in found && isShard(found)) return found;
  throw notExecuted("failed", `the object ${shown(object.name)} was created as a separate group during the restore: try again`, {
    retry: "now",
  });
}

function* openOnLeader(
  run: Run,
  parts: RestorerParts,
  restorer: GroupRestorer,
  shard: GroupRecord,
  first: Uint8Array,
): Task<Transfer> {
  const failures = new Map<MemberId, string>();
  for (let round = 0; round < ROUNDS; round += 1) {
    if (round > 0) yield* run.pauseBeforeRetry();
    for (const host of yield* restorer.currentVotersOf(run, shard)) {
      const transfer = parts.transfers.open(host, "object", shard.group, run);
      try {
        yield* transfer.roundTrip(first);
        return transfer;
      } catch (error) {
        transfer.close();
        run.check();
        failures.set(host, asError(error).message);
      }
    }
  }
  const message = `the shard ${shown(shard.name)} has no leader (${[...failures.values()].join("; ")}): start its hosts, and try again`;
  throw notExecuted("notLeader", message, { retry: "now" });
}

/** The job `object`. It returns the result of the command that stores the object. */
export function* receiveObject(node: Group | undefined, job: JobContext): Task<Uint8Array> {
  const { object, mayReplace } = opening.read(new ByteReader(job.first));
  const [raft, shard] = [node?.running?.raft, node?.executor?.shard];
  if (node === undefined || raft?.role !== "leader" || shard === undefined) throw new Error("the replica is not the leader");
  const term = raft.currentTerm;
  const receiver = shard.receive(object, mayReplace);
  try {
    for (let isLast = false; !isLast;) {
      const chunk = yield* job.reply(EMPTY_BYTES);
      isLast = chunk.length === 0;
      receiver.push(chunk, isLast);
    }
    for (;;) {
      // The command refers to this replica's memory, so it must not be forwarded to another leader.
      const { result } = yield* call<ProposeResult>((done) => submitProposal(node, receiver.command, undefined, done, "", term));
      if (node.proposals.refusalIn?.(result)?.code !== "notLeader") return result.slice();
      yield* job.run.pause({ duration: POLL_MICROS });
      throwIfStopped(node);
    }
  } finally {
    receiver.close();
  }
}
