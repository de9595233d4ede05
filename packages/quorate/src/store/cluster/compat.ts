/**
 * The encoding of cluster records (records.ts) that builds of every feature version accept. No other module knows it.
 *
 * The first release has one place for such state: its table of member attributes, which it fills from `attributes` commands and
 * copies into snapshots without interpreting it. Every other record is therefore encoded as the attributes of a pseudo-member.
 * An older build keeps these records and passes them on, so they survive a rollback and a snapshot from an older leader. Applying
 * a command never depends on them, so they need no feature version. The table holds 256 records and evicts the least recently
 * written one, so do not use it for state that must never be lost.
 *
 *     record             member id                     client URLs
 *     alarm              the member's id ^ its mask    alarm:<type>:<member id in hex>; none once it is cleared
 *     announcement       the member's id ^ its mask    knows:leases:<boot>, feature-version:<version>, and optionally: sealed
 *     lease checkpoint   a constant                    lease-ages:<cluster id>, then lists of <index>:<age in ms>
 *
 * Builds of feature version 2 read and write only the first URL of an announcement.
 */
import { CLIENT_URLS_LIMIT, decodeAttributes, encodeAttributes, encodeCommand, type MemberAttributes } from "../commands.js";
import type { LeaseCheckpoint } from "../leases/checkpoint.js";
import type { Alarm } from "./alarms.js";
import { type Announcement, FeatureVersion } from "./feature-version.js";
import type { ClusterRecord } from "./records.js";

/** The table's capacity. It and the eviction order must be the same in all builds, or their snapshots would differ. */
const MAX_CLUSTER_RECORDS = 256;

/** The masks keep the records of one member apart from each other and from real members, whose ids are 64 random bits. */
const ALARM_MASKS = { NOSPACE: 0x4e4f_5350_4143_4500n, CORRUPT: 0x434f_5252_5550_5400n } as const;
const ANNOUNCEMENT_MASK = 0x4b4e_4f57_5300_0000n;
const CHECKPOINT_ID = 0x4c45_4153_4541_4745n;

const ALARM_URL = /^alarm:(NOSPACE|CORRUPT):([0-9a-f]{1,16})$/;
const BOOT_URL = /^knows:leases:([0-9]{1,16})$/;
const VERSION_URL = /^feature-version:([0-9]{1,9})$/;
const SEALED_URL = "sealed";

const CHECKPOINT_PREFIX = "lease-ages:";
const AGE = /^([0-9]{1,16}):([0-9]{1,13})$/;
/** An age takes at most 31 characters, and a URL may have 1,024. */
const AGES_PER_URL = 32;
const MAX_AGES = (CLIENT_URLS_LIMIT - 1) * AGES_PER_URL;

/** The command that raises or clears an alarm. */
export function alarmCommand({ memberId, type }: Alarm, isActive: boolean): Uint8Array {
  return pseudoMemberCommand(memberId ^ ALARM_MASKS[type], isActive ? [`alarm:${type}:${memberId.toString(16)}`] : []);
}

/** The command by which a member announces its feature version, which must be at least 2. */
export function announcementCommand({ memberId, boot, version, isSealed }: Announcement): Uint8Array {
  const urls = [`knows:leases:${boot}`, `feature-version:${version}`, ...(isSealed === true ? [SEALED_URL] : [])];
  return pseudoMemberCommand(memberId ^ ANNOUNCEMENT_MASK, urls);
}

/** The command that stores a checkpoint. Beyond the size limit the oldest ages are left out, which only makes leases younger. */
export function leaseCheckpointCommand({ clusterId, ages }: LeaseCheckpoint): Uint8Array {
  const pairs = ages.slice(-MAX_AGES).map(({ index, ageMs }) => `${index}:${ageMs}`);
  const clientUrls = [`${CHECKPOINT_PREFIX}${clusterId}`];
  for (let start = 0; start < pairs.length; start += AGES_PER_URL)
    clientUrls.push(pairs.slice(start, start + AGES_PER_URL).join());
  return pseudoMemberCommand(CHECKPOINT_ID, clientUrls);
}

function pseudoMemberCommand(memberId: bigint, clientUrls: readonly string[]): Uint8Array {
  return encodeCommand("attributes", encodeAttributes({ memberId, name: "", clientUrls }));
}

/** The record in an `attributes` command. Throws a ProtobufError if the command is malformed. */
export function decodeClusterRecord(command: Uint8Array): ClusterRecord {
  return clusterRecordOf(decodeAttributes(command, 1));
}

function clusterRecordOf(attributes: MemberAttributes): ClusterRecord {
  // A real member always has a name.
  if (attributes.name === "" && attributes.clientUrls.length === 0) return { kind: "clearedAlarm" };
  const alarm = alarmOf(attributes);
  if (alarm !== null) return { kind: "alarm", alarm };
  const announcement = announcementOf(attributes);
  if (announcement !== null) return { kind: "announcement", announcement };
  const checkpoint = leaseCheckpointOf(attributes);
  if (checkpoint !== null) return { kind: "leaseCheckpoint", checkpoint };
  return { kind: "member", member: attributes };
}

function alarmOf({ clientUrls }: MemberAttributes): Alarm | null {
  const [, type, id] = ALARM_URL.exec(clientUrls[0] ?? "") ?? [];
  if ((type !== "NOSPACE" && type !== "CORRUPT") || id === undefined) return null;
  return { memberId: BigInt(`0x${id}`), type };
}

function announcementOf({ memberId, clientUrls }: MemberAttributes): Announcement | null {
  const boot = BOOT_URL.exec(clientUrls[0] ?? "")?.[1];
  if (boot === undefined) return null;
  const version = VERSION_URL.exec(clientUrls[1] ?? "")?.[1] ?? FeatureVersion.leases;
  const sealed = clientUrls[2] === SEALED_URL && { isSealed: true };
  return { memberId: memberId ^ ANNOUNCEMENT_MASK, boot: Number(boot), version: Number(version), ...sealed };
}

function leaseCheckpointOf({ memberId, clientUrls }: MemberAttributes): LeaseCheckpoint | null {
  const [head, ...lists] = clientUrls;
  if (memberId !== CHECKPOINT_ID || head?.startsWith(CHECKPOINT_PREFIX) !== true) return null;
  const ages = lists
    .flatMap((list) => list.split(","))
    .flatMap((pair) => {
      const match = AGE.exec(pair);
      return match === null ? [] : [{ index: Number(match[1]), ageMs: Number(match[2]) }];
    });
  return { clusterId: head.slice(CHECKPOINT_PREFIX.length), ages };
}

/** The replicated table. It keeps each entry as it arrived, so that every build writes the same snapshot. */
export class RecordTable {
  private readonly entries = new Map<bigint, { readonly encoded: MemberAttributes; readonly record: ClusterRecord }>();

  /** Replaces the entry with the same id. If the table is full, the least recently written entry is evicted. */
  put(encoded: MemberAttributes): ClusterRecord {
    const record = clusterRecordOf(encoded);
    this.entries.delete(encoded.memberId);
    this.entries.set(encoded.memberId, { encoded, record });
    for (const oldest of this.entries.keys()) {
      if (this.entries.size <= MAX_CLUSTER_RECORDS) break;
      this.entries.delete(oldest);
    }
    return record;
  }

  /** The least recently written first. */
  records(): ClusterRecord[] {
    return Array.from(this.entries.values(), ({ record }) => record);
  }

  /** The entries for a snapshot, in the same order. */
  encoded(): MemberAttributes[] {
    return Array.from(this.entries.values(), ({ encoded }) => encoded);
  }
}
