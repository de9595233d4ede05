/** Moves state between a node's files and an in-memory state machine, so that it can be converted to and from other formats. */
import { ByteReader, ByteWriter } from "../../core/bytes.js";
import { NO_POSITION } from "../../core/types.js";
import { executorOf } from "../api/executor.js";
import { shown } from "../api/given-options.js";
import type { Founder } from "../api/node-options.js";
import type { KindHooks } from "../api/object-kinds.js";
import { checkAddress, checkName, MAX_INITIAL_MEMBERS } from "../api/options.js";
import { Refusal, refusalOf } from "../api/refusal.js";
import type { StateMachine } from "../api/state-machine.js";
import { clusterIdOf } from "../cluster-id.js";
import { MachineRunner } from "../group/machine/machine-runner.js";
import { SessionTable } from "../group/session-table/table.js";
import type { BackupSummary } from "../group/snapshots/backup-file.js";
import { hash128 } from "../hash128.js";
import { findInBackup } from "../host/backups/manifest.js";
import { nameOfObject, type ObjectName } from "../host/list/object-names.js";
import { isShard } from "../host/list/shards.js";
import { newIncarnation } from "../member-id.js";
import type { Clock, Disk, Ports } from "../ports.js";
import { importedIncarnation } from "../process/imported.js";
import { perform, type Task } from "../task.js";
import { type BackupOptions, type DirectoryBackup, stateInBackup, stateInDirectory } from "./backup.js";
import { createFresh, lockedFresh } from "./fresh-directory.js";
import type { OfflineProgress } from "./progress.js";
import { replayed } from "./rewrite.js";
import { lookingAt } from "./scan-directory.js";
import type { NewClusterMade } from "./source-state.js";

/** One member of a cluster that starts from imported state. */
export interface InitialMember {
  readonly name: string;
  /** All members, including this one. The nodes must be started with the same list. */
  readonly cluster: readonly Founder[];
  readonly token: string;
}

/** @internal Replays a backup into a new in-memory state machine. */
export function* loadBackup<Machine extends StateMachine>(disk: Disk, path: string, stateMachine: () => Machine): Task<Machine> {
  const { state, backup } = yield* stateInBackup(disk, path);
  if (isShardFile(backup))
    throw new Refusal(
      `${disk.location}/${path} is the backup of a shard, which has many objects: select one with the option object`,
    );
  return (yield* replayed(state, stateMachine)).machine;
}

/** Like `loadBackup`, for one object. `path` is null if `disk` is the directory of a whole backup. */
export function* loadObject(disk: Disk, path: string | null, hooks: KindHooks, object: ObjectName): Task<StateMachine> {
  const { state, backup } = yield* stateInBackup(disk, path ?? (yield* findInBackup(disk, object.name)).file);
  const [name, { kind, group = object.name }] = [nameOfObject(object), backup.head];
  const absent = new Refusal(`the backup has no object ${shown(object.name)}: check the name and the backup`);
  if (kind !== object.kind || (!isShardFile(backup) && group !== object.name)) throw absent;
  if (!isShardFile(backup)) return (yield* replayed(state, () => hooks.create(name))).machine;
  const { machine: shard } = yield* replayed(state, () => hooks.createShard(() => 0));
  const chunks = executorOf(shard)?.exportObject?.(name) ?? null;
  if (chunks === null) throw absent;
  const machine = hooks.create(name);
  executorOf(machine)?.importObject?.(chunks);
  return machine;
}

function isShardFile({ head }: BackupSummary): boolean {
  return isShard({ name: head.group ?? null, kind: head.kind });
}

/** @internal Replays what a backup of a directory would contain into a new in-memory state machine. */
export function* loadDirectory<Machine extends StateMachine>(
  disk: Disk,
  stateMachine: () => Machine,
  options: Pick<BackupOptions, "uncommitted">,
): Task<{ readonly machine: Machine } & Pick<DirectoryBackup, "leftOut">> {
  return yield* lookingAt(disk, function* () {
    const { state, leftOut } = yield* stateInDirectory(disk, options);
    return { machine: (yield* replayed(state, stateMachine)).machine, leftOut };
  });
}

/**
 * Creates a member's directory with the loaded state as its first snapshot.
 *
 * Several members are imported separately, and form their cluster when they first meet (../process/imported.ts).
 */
export function* importState(
  target: Disk,
  { clock, random }: Pick<Ports, "clock" | "random">,
  member: InitialMember,
  load: () => Task<StateMachine>,
  onProgress: (progress: OfflineProgress) => void = () => undefined,
): Task<NewClusterMade> {
  const { name, cluster, token } = member;
  const { address } = ownEntry(member);
  return yield* lockedFresh(target, function* () {
    const machine = yield* load();
    if (machine.durable !== undefined)
      throw new Refusal("the state machine has durable storage: only an in-memory state machine can be imported");
    adoptInitialState(machine);
    const host = new MachineRunner(machine, new SessionTable());
    const report = (bytes: number): void => onProgress({ activity: "hashing", path: target.location, bytes, totalBytes: null });
    const isAlone = cluster.length === 1;
    const incarnation = isAlone
      ? newIncarnation(random)
      : importedIncarnation(yield* fingerprint(host, member, clock, report), random);
    const clusterId = clusterIdOf(
      cluster.map((each) => each.name),
      token,
    );
    const owner = { clusterId, name, incarnation };
    const first = { ...owner, address, ...(!isAlone && { founders: cluster }) };
    const state = { snapshot: null, entries: [], last: NO_POSITION, term: 0, replacement: host.freeze() };
    return { ...owner, end: yield* createFresh(target, clock, first, state) };
  });
}

/**
 * A versioned machine's snapshots omit `initial` until a leader has logged it, so the cluster would start with the `initial` of its own
 * definition. This does the leader's part, without randomness, because the members' snapshots must be equal.
 */
function adoptInitialState(machine: StateMachine): void {
  const executor = executorOf(machine);
  if (executor == null) return;
  // Release 0.14.0 can read the state unless it has Temporal values. For those, the leader tries again in entry format 4.
  let hasFailed = false;
  const leader = executor.lead({
    name: "",
    maxEntryBytes: Number.POSITIVE_INFINITY,
    members: () => [],
    nextUint32: () => 0,
    allReadFormat4: () => hasFailed,
    warn(message) {
      if (hasFailed) throw new Refusal(message);
      hasFailed = true;
    },
  });
  while (executor.status().stateVersion === 0 && leader.idleMs() <= 0)
    machine.apply([...leader.begin().own].flatMap((data) => (data === null ? [] : [{ index: 0, term: 0, data }])));
}

function ownEntry({ name, cluster }: InitialMember): Founder {
  for (const each of cluster) {
    checkName("cluster", each.name, ": name");
    checkAddress("cluster", each.address, `: address of ${each.name}`);
  }
  const own = cluster.find((each) => each.name === name);
  if (own === undefined) throw refusalOf("cluster", cluster, `does not list the member "${name}": add it, or correct the name`);
  if (cluster.length > MAX_INITIAL_MEMBERS || new Set(cluster.map((each) => each.name)).size < cluster.length)
    throw refusalOf(
      "cluster",
      cluster,
      `lists ${cluster.length} members: it must list 1 to ${MAX_INITIAL_MEMBERS}, with different names`,
    );
  return own;
}

/** A hash of everything that the members' first snapshots must agree on. */
function* fingerprint(
  host: MachineRunner<StateMachine>,
  { cluster, token }: InitialMember,
  clock: Clock,
  report: (bytes: number) => void,
): Task<number> {
  const hashes = new ByteWriter();
  hashes.raw(
    clusterIdOf(
      cluster.map(({ name, address }) => `${name}=${address}`),
      token,
    ),
  );
  const chunks = host.freeze();
  let bytes = 0;
  for (let next = chunks.next(); next.done !== true; next = chunks.next()) {
    hashes.raw(hash128(next.value.bytes));
    bytes += next.value.bytes.length;
    report(bytes);
    yield* perform((done) => clock.setImmediate(() => done(null)));
  }
  return new ByteReader(hash128(hashes.finish())).u32();
}
