/** What a host does for the backups and restores of any host. transfers.ts runs these jobs. */

import { ByteWriter } from "../../../core/bytes.js";
import { EMPTY_BYTES } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { Group } from "../../group/group.js";
import type { BackupSource } from "../../group/online-backup.js";
import { deadline, submitRead } from "../../group/requests.js";
import type { Directory } from "../../process/data-directory.js";
import { call, perform, type Task } from "../../task.js";
import { isRemoved, type Root, readList } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import { type DescriptorReserve, LACKS_DESCRIPTORS } from "../lifecycle/descriptor-reserve.js";
import type { GroupPhases } from "../lifecycle/group-phases.js";
import type { LocalGroups } from "../lifecycle/local-groups.js";
import type { GroupRecord } from "../list/group-record.js";
import { CutSource } from "./cut-source.js";
import { fillGroup, tryLoading } from "./fill-group.js";
import { receiveObject } from "./object-restorer.js";
import type { TransferJob } from "./transfers.js";
import { CHUNK_BYTES, type Job, type JobContext } from "./transfers.js";

interface Parts<Machine extends StateMachine> {
  readonly root: Root;
  readonly local: LocalGroups<Machine>;
  readonly phases: GroupPhases;
  readonly reserve: DescriptorReserve;
  readonly directory: () => Directory | null;
  /** Creates a node that the host does not know. */
  readonly newNode: (record: GroupRecord) => Group;
}

export function jobsOf<Machine extends StateMachine>(parts: Parts<Machine>): Readonly<Record<TransferJob, Job>> {
  const cuts = new CutSource(parts.root, parts.local);
  return {
    backup: (job) => sendBackup(parts, job, false),
    localBackup: (job) => sendBackup(parts, job, true),
    fill: (job) => fill(parts, job, false),
    fillAndLoad: (job) => fill(parts, job, true),
    serve: (job) => awaitService(parts, job),
    cut: (job) => cuts.serve(job),
    capture: (job) => send(cuts.takeCapture(job), job),
    object: (job) => receiveObject(parts.local.get(job.group)?.node, job),
  };
}

function* sendBackup<Machine extends StateMachine>(
  { root, local }: Parts<Machine>,
  job: JobContext,
  isLocal: boolean,
): Task<Uint8Array> {
  const node = local.get(job.group)?.node;
  if (node === undefined) throw new Error("the group has no replica");
  return yield* send(yield* call<BackupSource>((done) => node.openBackup(root.clock.date?.() ?? "", done, isLocal)), job);
}

function* send(source: BackupSource, job: JobContext): Task<Uint8Array> {
  // The caller has a copy of each chunk by the time that it asks for the next, so all but the first share this buffer.
  let space: Uint8Array | undefined;
  try {
    for (let chunk = new ByteWriter(); ;) {
      const bytes = yield* call<Uint8Array | null>((done) => source.next(done));
      if (bytes === null) return chunk.finish();
      chunk.raw(bytes);
      if (chunk.length < CHUNK_BYTES) continue;
      yield* job.reply(chunk.finish());
      space ??= new Uint8Array(2 * CHUNK_BYTES);
      chunk = new ByteWriter(space);
    }
  } finally {
    source.close();
  }
}

/** Stores a backup as the data of a reserved group, and returns the checksum of what it has received. */
function* fill<Machine extends StateMachine>(parts: Parts<Machine>, job: JobContext, loads: boolean): Task<Uint8Array> {
  const { root, phases, reserve } = parts;
  const list = yield* readList(job.run, root);
  const [reservation, directory] = [list.reservations.get(job.group), parts.directory()];
  // Each attempt has a number of its own, so a group is filled once, and never over any data.
  if (reservation?.isFilled !== false || directory === null || phases.of(job.group).is !== "absent")
    throw new Error("the restore was abandoned");
  // From now on, the reconciler starts the group once it is published, or deletes its data once it is dropped.
  phases.enter(job.group, { is: "stored" });
  const node = parts.newNode(reservation.record);
  try {
    yield* perform((done) => directory.addGroup(node.loader, done));
    if (!reserve.allows(node)) throw new Error(LACKS_DESCRIPTORS);
    const storage = directory.storageOf(job.group);
    try {
      const { log, checksum } = yield* fillGroup(storage, reservation.record.founding, job);
      directory.setRecovered(job.group, log);
      if (loads && !node.loader.isOnDisk) yield* tryLoading(node, storage, log, job.run);
      const reply = new ByteWriter();
      reply.u32(checksum);
      return reply.finish();
    } finally {
      yield* perform((done) => storage.close(() => done(null)));
    }
  } finally {
    node.loader.close((message) => root.warning(message));
    directory.closeGroup(job.group, 0);
  }
}

/** Returns once this host's replica has served a read, or the group has been removed. Loading takes as long as the size requires. */
function* awaitService<Machine extends StateMachine>(
  { root, local, phases }: Parts<Machine>,
  { group, run }: JobContext,
): Task<Uint8Array> {
  const { electionTimeoutMs } = root.options;
  for (;;)
    try {
      const expiresAt = deadline(root, electionTimeoutMs);
      const { node } = yield* run.detached((own) => local.waiters.whenOpen(own, group, "executed"), { expiresAt });
      if (node.isNonMember) throw new Error("the group has moved away");
      yield* run.wait((done) => submitRead(node, "linearizable", TIMEOUTS.restoredElection * electionTimeoutMs, done));
      return EMPTY_BYTES;
    } catch (error) {
      if (isRemoved(root, group)) return EMPTY_BYTES;
      const isOpening = error instanceof RaftError && error.code === "timeout" && error.outcome === "executed";
      if (!isOpening || phases.failureOf(group) !== null) throw error;
    }
}
