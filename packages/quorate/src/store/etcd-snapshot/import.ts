/** Loads an etcd database (schema.ts) into a new, offline store. */
import { decodeUtf8 } from "@quorate/raft/internal/helpers";
import { decodeKeyValue } from "../../protocol/kv/response-codec.js";
import { ProtobufError } from "../../protocol/wire-format.js";
import { alarmCommand } from "../cluster/compat.js";
import { MAX_LEASE_TTL } from "../leases/commands.js";
import { LEASES_LIMIT } from "../leases/table.js";
import { KvMachine } from "../machine.js";
import type { MvccStore } from "../mvcc/mvcc.js";
import { leaseOf } from "../mvcc/record-fields.js";
import { walkRecords } from "../mvcc/records.js";
import { isValidRecord } from "../mvcc/valid-record.js";
import { STEP_KEYS, type Steps } from "../steps.js";
import { readAuth } from "./auth-buckets.js";
import { corrupt, EtcdSnapshotError } from "./bolt-format.js";
import { type BoltReader, notFromEtcd } from "./bolt-reader.js";
import { DATA_BUCKETS, decodeAlarm, decodeLease, decodeRevision, MEMBERSHIP_BUCKETS, MetaKey } from "./schema.js";

/** The log index of a new cluster's first snapshot. Imported leases count as renewed there, so they start with their full TTL. */
const FIRST_INDEX = 1;
const STORAGE_VERSIONS = /^(3\.[4-7]\.\d+)?$/;
const STEP_BYTES = 1 << 20;

export interface Imported {
  readonly machine: KvMachine;
  /** What differs from the etcd cluster. Each warning is phrased to follow the file's name. */
  readonly warnings: readonly string[];
}

/** Throws an EtcdSnapshotError if the file is corrupt, or if its data exceeds a limit or needs more than `maxMemoryBytes`. */
export function* importingFromEtcd(file: BoltReader, maxMemoryBytes: number): Steps<Imported> {
  const load = new Load(file, maxMemoryBytes);
  try {
    yield* load.run();
  } catch (error) {
    throw error instanceof ProtobufError ? corrupt(`a record is malformed: ${error.message}`) : error;
  }
  return { machine: load.machine, warnings: load.warnings };
}

class Load {
  readonly machine = new KvMachine();
  readonly warnings: string[] = [];
  private readonly store: MvccStore = this.machine.mvcc;
  private readonly file: BoltReader;
  private readonly maxMemoryBytes: number;

  constructor(file: BoltReader, maxMemoryBytes: number) {
    this.file = file;
    this.maxMemoryBytes = maxMemoryBytes;
  }

  *run(): Steps<void> {
    this.checkBuckets();
    const compactedRevision = this.readMeta();
    this.loadAuth();
    this.loadAlarms();
    // Leases come first, because each key is attached to its lease when it is added.
    yield* this.loadingLeases();
    const lastRevision = yield* this.loadingRecords(compactedRevision);
    this.store.currentRevision = Math.max(1, lastRevision, compactedRevision);
    this.store.compactedRevision = compactedRevision;
    yield* this.replacingMissingLeases();
    this.checkMemory();
  }

  private checkBuckets(): void {
    const names = this.file.bucketNames;
    if (!names.includes("key") || !names.includes("meta")) throw notFromEtcd();
    // etcd creates all of them at startup. A damaged name must not look like a cluster without users or leases.
    const missing = DATA_BUCKETS.find((name) => !names.includes(name));
    if (missing !== undefined) throw corrupt(`the bucket ${missing} is missing`);
    const known: readonly string[] = [...DATA_BUCKETS, ...MEMBERSHIP_BUCKETS];
    const unknown = names.filter((name) => !known.includes(name));
    if (unknown.length > 0)
      this.warnings.push(`has buckets that etcd does not use, which were not imported: ${JSON.stringify(unknown).slice(0, 200)}`);
    if (this.file.hasDamagedMeta) this.warnings.push("has a damaged meta page, so etcd's last transaction may be missing");
  }

  /** Returns the compacted revision. A scheduled compaction counts, because etcd has already acknowledged it. */
  private readMeta(): number {
    let compactedRevision = -1;
    for (const { key, value } of this.file.entries("meta")) {
      const name = decodeUtf8(key);
      if (name === MetaKey.finishedCompaction || name === MetaKey.scheduledCompaction)
        compactedRevision = Math.max(compactedRevision, decodeRevision(value).main);
      if (name !== MetaKey.storageVersion) continue;
      const version = decodeUtf8(value.subarray(0, 32));
      if (version === null || !STORAGE_VERSIONS.test(version))
        throw new EtcdSnapshotError(
          `has the storage version ${JSON.stringify(version)}, but this version of Quorate reads etcd 3.4 to 3.7: upgrade Quorate, or downgrade etcd`,
        );
    }
    return compactedRevision;
  }

  private loadAuth(): void {
    const auth = readAuth(this.file);
    try {
      this.machine.importAuth(auth);
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      throw new EtcdSnapshotError(
        `has users or roles that cannot be imported (${error.message}): correct that in etcd, and take a new snapshot`,
      );
    }
  }

  private loadAlarms(): void {
    const types = new Set<string>();
    for (const { key } of this.file.entries("alarm")) {
      const alarm = decodeAlarm(key);
      if (alarm === null) continue;
      types.add(alarm.type);
      if (alarm.type === "CORRUPT") this.machine.apply([{ index: FIRST_INDEX, term: 1, data: alarmCommand(alarm, true) }]);
    }
    if (types.has("NOSPACE")) this.warnings.push("has a NOSPACE alarm, which was not imported because it refers to etcd's quota");
    if (types.has("CORRUPT"))
      this.warnings.push("has a CORRUPT alarm, which was imported: check the data, and then run etcdctl alarm disarm");
  }

  private *loadingLeases(): Steps<void> {
    const { leases } = this.store;
    for (const { value } of this.file.entries("lease")) {
      const { id, ttl } = decodeLease(value);
      if (id === 0n || ttl > MAX_LEASE_TTL || leases.get(id) !== undefined) throw corrupt("it has an impossible lease");
      this.grant(id, Math.max(1, ttl));
      if (leases.size % STEP_KEYS !== 0) continue;
      this.checkMemory();
      yield;
    }
  }

  private grant(id: bigint, ttl: number): void {
    if (this.store.leases.size === LEASES_LIMIT)
      throw new EtcdSnapshotError(
        `has more than ${LEASES_LIMIT} leases, which is Quorate's limit: revoke some in etcd, and take a new snapshot`,
      );
    this.store.leases.grant(id, ttl, FIRST_INDEX);
  }

  /** Returns the last revision. Records that an unfinished compaction left behind are omitted later, from the store's snapshot. */
  private *loadingRecords(compactedRevision: number): Steps<number> {
    let last = { main: 0, sub: 0 };
    let hasBumpMarker = false;
    let nextPause = STEP_BYTES;
    for (const { key, value } of this.file.entries("key")) {
      const revision = decodeRevision(key);
      const { main, sub, isTombstone } = revision;
      if (main === last.main && sub === last.sub) throw corrupt(`it has an impossible record at revision ${main}`);
      last = revision;
      // `etcdutl snapshot restore --bump-revision` leaves a record without a key, which no client can see.
      if (value.length === 0 && main <= compactedRevision) {
        hasBumpMarker = true;
        continue;
      }
      const keyValue = decodeKeyValue(value);
      if (!isValidRecord(keyValue, value, main, isTombstone)) throw corrupt(`the record of revision ${main} contradicts itself`);
      this.store.restore(main, sub, keyValue, value);
      if (this.file.bytesRead < nextPause) continue;
      nextPause = this.file.bytesRead + STEP_BYTES;
      this.checkMemory();
      yield;
    }
    if (hasBumpMarker)
      this.warnings.push(
        "has an empty record from etcdutl's --bump-revision, which was not imported: HashKV will differ from etcd's",
      );
    return last.main;
  }

  /**
   * In etcd, a key whose lease is missing stays forever. Here the lease's ID must also stay in use: if a client could grant it,
   * only the members that later restore a snapshot would attach the key, and the members would diverge when the lease ends.
   */
  private *replacingMissingLeases(): Steps<void> {
    const { records, leases, currentRevision } = this.store;
    const before = leases.size;
    for (const cursor of walkRecords(records.freeze(), currentRevision)) {
      if (cursor === null) yield;
      else if (cursor.supersededAt === 0) {
        const id = leaseOf(cursor);
        if (id !== 0n && leases.get(id) === undefined) this.grant(id, MAX_LEASE_TTL);
      }
    }
    if (leases.size > before)
      this.warnings.push(
        `has keys whose leases are missing: ${leases.size - before} leases were created for them, and never expire`,
      );
  }

  private checkMemory(): void {
    if (this.store.sizeInBytes <= this.maxMemoryBytes) return;
    throw new EtcdSnapshotError(
      `does not fit in memory: its data needs more than the ${Math.floor(this.maxMemoryBytes / 1e6)} MB that a member can hold here. ` +
        "Give the process more memory (ulimit -d, the container's limit, --memory-bytes), or run etcdctl compact and take a new snapshot",
    );
  }
}
