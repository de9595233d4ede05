/**
 * The group list is the state machine of group 0, of which every process is a member. The command that creates a group includes
 * its initial members, so they all start with the same configuration. A group's number is the log index of that command, and is
 * therefore unique.
 *
 * The list also holds the inputs of the placement function (placement.ts). One command replaces them all, but only if they
 * are still at the revision that its proposer saw, so whatever the proposer has checked still holds.
 *
 * A group that is being removed (../groups/removals.ts) is no longer listed: only its name stays taken, until the group is
 * *freed*. Nor is a group that is being restored listed yet (reservations.ts, which has the commands 11 to 16).
 * A backup delays all such changes while it holds the list (list-hold.ts, which has the commands 20 to 22).
 *
 * Commands: kind u8 (1 create, 2 remove at once, 4 begin to remove), and the name as text, or for create a record (`writeGroup`); kind u8
 * (3 place), and a `PlacementAt`; or kind u8 (5 free), and a u32 for each group. Result: outcome u8, group u32.
 * Kind 8 (mark) has a `RemovalMark`, and kind 9 (unmark) the index of one as a u64. In a snapshot, kind 8 has both.
 * Kind 17 (protocol) has a peer protocol version u16.
 * Each snapshot chunk: the list's index u64, count u32, then for each group: group u32, and its record. Once a
 * placement has been recorded, the first chunk ends with a `PlacementAt`. A chunk of any other state has `SECTION` and the kind u8 of
 * the command that creates that state after the index, and exists only if there is such state. Kind 4 continues with count and groups.
 */

import { ByteReader, ByteWriter, DecodeError, decoding } from "../../../core/bytes.js";
import { invariant } from "../../../core/invariants.js";
import type { Configuration } from "../../../core/membership/configuration.js";
import { decodeConfiguration, MAX_MEMBERS } from "../../../core/membership/configuration-codec.js";
import type { Index, MemberId } from "../../../core/types.js";
import { MAX_GROUP_NAME_BYTES } from "../../api/options.js";
import type { CommittedEntry, StateMachine } from "../../api/state-machine.js";
import { supports } from "../../wire/features.js";
import { flag, listOf, oneOf, optional, struct, text, u8, u64 } from "../../wire/fields.js";
import { MAX_MEMBER_ID_BYTES } from "../../wire/messages.js";
import { type GroupName, type GroupRecord, readGroup, writeGroup } from "./group-record.js";
import { changeHold, HOLD, type ListHold, listHold, RELEASE, RENEW } from "./list-hold.js";
import { type PlacedHost, type Placement, STAGES } from "./placement.js";
import { Reservations } from "./reservations.js";
import { isShard } from "./shards.js";
import { isStandInOf } from "./stand-in.js";
import { TakenNames } from "./taken-names.js";

const CREATE = 1;
const REMOVE = 2;
const PLACE = 3;
const BEGIN_REMOVAL = 4;
const FREE = 5;
const MARK = 8;
const UNMARK = 9;
const PROTOCOL = 17;
/** No chunk has this many groups. */
const SECTION = 2 ** 32 - 1;
const GROUPS_PER_CHUNK = 500;
/** More than the ways to choose three of 30 hosts. */
const MAX_SHARED_CONFIGURATIONS = 4096;
const MAX_GROUP = 2 ** 32 - 1;

/** Results store the position in this array, so it may only grow at its end. */
const OUTCOMES = [
  "made",
  "exists",
  "removed",
  "unknown",
  "tooMany",
  "malformed",
  "recorded",
  "superseded",
  "hostRetiring",
  "removing",
  "restoring",
  "sharded",
  "held",
] as const;
export type ListOutcome = (typeof OUTCOMES)[number];

interface PlacementAt {
  readonly revision: Index;
  readonly placement: Placement | null;
}

/** A default zone can be as long as an address. */
const placedHost = struct<PlacedHost>({ id: text(MAX_MEMBER_ID_BYTES), zone: text(256), isVoter: flag, stage: oneOf(STAGES) });
const placementAt = struct<PlacementAt>({
  revision: u64,
  placement: optional(struct<Placement>({ replicas: u8, hosts: listOf(placedHost, MAX_MEMBERS, "hosts") })),
});

/** Bars new replicas on hosts whose removal is being checked (../departures/marks.ts). */
export interface RemovalMark {
  /** The host whose call has set it. */
  readonly owner: MemberId;
  readonly hosts: readonly MemberId[];
  /** Whether that call has `force`. */
  readonly isForced: boolean;
}

const removalMark = struct<RemovalMark>({
  owner: text(MAX_MEMBER_ID_BYTES),
  hosts: listOf(text(MAX_MEMBER_ID_BYTES), MAX_MEMBERS, "hosts"),
  isForced: flag,
});

export function encodeMark(mark: RemovalMark): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(MARK);
  removalMark.write(writer, mark);
  return writer.finish();
}

export function encodeUnmark(index: Index): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(UNMARK);
  writer.u64(index);
  return writer.finish();
}

export function encodeProtocol(version: number): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(PROTOCOL);
  writer.u16(version);
  return writer.finish();
}

/** Replaces the placement if it is still at `revision`. Null ends it. */
export function encodePlacement(revision: Index, placement: Placement | null): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(PLACE);
  placementAt.write(writer, { revision, placement });
  return writer.finish();
}

export function encodeCreate(name: string, founding: Configuration, kind?: string): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(CREATE);
  writeGroup(writer, { name, kind, founding });
  return writer.finish();
}

/** Frees a listed group at once, although it may still serve. Earlier releases removed groups this way. */
export function encodeRemove(name: string): Uint8Array {
  return encodeNamed(REMOVE, name);
}

export function encodeBeginRemoval(name: string): Uint8Array {
  return encodeNamed(BEGIN_REMOVAL, name);
}

function encodeNamed(kind: number, name: string): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(kind);
  writer.text(name);
  return writer.finish();
}

/** Frees those of `groups` that are being removed. */
export function encodeFree(groups: readonly number[]): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(FREE);
  for (const group of groups) writer.u32(group);
  return writer.finish();
}

/** A command that changes nothing in any release, because no group can have an empty name. */
export function encodeNoChange(): Uint8Array {
  return encodeRemove("");
}

export function decodeOutcome(result: Uint8Array): { readonly outcome: ListOutcome; readonly group: number } {
  const reader = new ByteReader(result);
  return { outcome: OUTCOMES[reader.u8()] ?? "malformed", group: reader.u32() };
}

export class GroupList implements StateMachine {
  /** The list is small, and the host reads it without waiting for a restore. */
  readonly keepDuringRestore = true;
  readonly #byName = new Map<string, GroupRecord>();
  readonly #byNumber = new Map<number, GroupRecord>();
  /** The groups that are being removed. They are in neither of the maps above. */
  readonly #removing = new Map<number, GroupRecord>();
  readonly #removingByName = new Map<string, GroupRecord>();
  /** The groups that were added or removed since `takeChanges`. */
  readonly #changes: number[] = [];
  /** Thousands of groups have the same initial members, and share one object for them. */
  readonly #configurations = new Map<string, Configuration | null>();
  /** Groups up to this number are in the list, or were removed. */
  knownThrough: Index = 0;
  /** No group was freed after this index. A snapshot does not record the exact one. */
  lastRemoval: Index = 0;
  /** Null while no number of replicas is recorded. */
  placement: Placement | null = null;
  /** The index at which `placement` last changed, or 0. */
  placementRevision: Index = 0;
  /** The peer protocol version that every host must speak (../common/host-protocol.ts), or 0. It never falls. */
  protocol = 0;
  hold: ListHold | null = null;
  /** By the index of their commands. */
  readonly marks = new Map<Index, RemovalMark>();
  readonly names = new TakenNames();
  readonly reservations = new Reservations({
    names: this.names,
    checkFormat: (record) => this.#checkFormat(record),
    find: (name) => this.find(name),
    findRemoving: (name) => this.findRemoving(name),
    has: (group) => this.has(group),
    admits: (voter) => this.#admits(voter),
    isHeld: () => this.hold !== null,
    add: (record) => this.#add(record),
    beginRemoval: (record) => {
      this.#unlist(record);
      this.#addRemoving(record);
    },
    dropped: (group) => {
      this.#changes.push(group);
      this.lastRemoval = this.knownThrough;
    },
  });

  get size(): number {
    return this.#byName.size;
  }

  get groups(): Iterable<GroupRecord> {
    return this.#byName.values();
  }

  has(group: number): boolean {
    return this.#byNumber.has(group);
  }

  get(group: number): GroupRecord | undefined {
    return this.#byNumber.get(group);
  }

  /** Returns the groups that were added or removed since the last call. Only the reconciler may call it. */
  takeChanges(): readonly number[] {
    return this.#changes.splice(0);
  }

  /** Decodes a configuration, or returns the shared object for the same bytes. */
  readonly #decode = (bytes: Uint8Array): Configuration | null => {
    const key = bytes.join();
    const configuration = this.#configurations.get(key) ?? decodeConfiguration(bytes);
    if (this.#configurations.size === MAX_SHARED_CONFIGURATIONS) this.#configurations.clear();
    this.#configurations.set(key, configuration);
    return configuration;
  };

  #add(record: GroupRecord): void {
    this.#checkUnique(record);
    this.#byName.set(record.name, record);
    this.#byNumber.set(record.group, record);
    this.names.add(record);
    this.#changes.push(record.group);
  }

  #unlist(record: GroupRecord): void {
    this.#byName.delete(record.name);
    this.#byNumber.delete(record.group);
    this.names.delete(record);
  }

  #checkUnique({ group, name }: GroupRecord): void {
    invariant(
      !this.isTaken(name) && !this.has(group) && !this.isRemoving(group),
      "a name and a number belong to one group",
      name,
    );
  }

  #addRemoving(record: GroupRecord): void {
    this.#checkUnique(record);
    this.#removing.set(record.group, record);
    this.#removingByName.set(record.name, record);
    this.names.add(record);
    this.#changes.push(record.group);
  }

  /** The groups that are being removed, by number. */
  get removing(): ReadonlyMap<number, GroupRecord> {
    return this.#removing;
  }

  /** The groups that are listed, being removed or reserved. Each of them can hold data. */
  get records(): readonly GroupRecord[] {
    return [...this.groups, ...this.#removing.values(), ...Array.from(this.reservations.all, ({ record }) => record)];
  }

  isRemoving(group: number): boolean {
    return this.#removing.has(group);
  }

  /** Whether a group has this name, even one that is being removed. */
  isTaken(name: string): boolean {
    return this.#byName.has(name) || this.#removingByName.has(name);
  }

  /** Whether an object has a group of its own, even one that is being removed or restored. */
  isGrouped({ name, kind }: GroupName): boolean {
    return (this.find(name) ?? this.findRemoving(name) ?? this.reservations.find(name)?.record)?.kind === kind;
  }

  /** Whether a group's removal has finished, so that its data may be deleted. */
  hasFreed(group: number): boolean {
    return this.hasRemoved(group) && !this.isRemoving(group);
  }

  /** True as soon as a removal has begun. Until the list has been applied up to a group's creation, the group's absence means nothing. */
  hasRemoved(group: number): boolean {
    return group <= this.knownThrough && !this.has(group) && !this.isReserved(group);
  }

  isReserved(group: number): boolean {
    return this.reservations.get(group) !== undefined;
  }

  /** Whether no group has this name, but a restore may still bring one. It must neither be created, nor be reported as missing. */
  awaitsRestore(name: string): boolean {
    return !this.#byName.has(name) && (this.reservations.restore !== null || this.reservations.find(name) !== undefined);
  }

  find(name: string): GroupRecord | null {
    return this.#byName.get(name) ?? null;
  }

  findRemoving(name: string): GroupRecord | null {
    return this.#removingByName.get(name) ?? null;
  }

  apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    return entries.map(({ index, data }) => {
      this.knownThrough = index;
      const decoded = decoding(() => this.#execute(index, data));
      return decoded.ok ? decoded.value : encodeOutcome("malformed", 0);
    });
  }

  #execute(index: Index, data: Uint8Array): Uint8Array {
    const reader = new ByteReader(data);
    const kind = reader.u8();
    switch (kind) {
      case CREATE:
        return this.#create(index, reader);
      case PLACE:
        return this.#place(index, reader);
      case REMOVE:
      case BEGIN_REMOVAL:
        return this.#remove(index, kind, reader);
      case FREE:
        return this.#free(index, reader);
      case MARK:
        this.marks.set(index, removalMark.read(reader));
        this.reservations.hostsMarked();
        return encodeOutcome("recorded", 0);
      case UNMARK:
        this.marks.delete(reader.u64());
        return encodeOutcome("recorded", 0);
      case PROTOCOL:
        this.protocol = Math.max(this.protocol, reader.u16());
        return encodeOutcome("recorded", 0);
      case HOLD:
      case RENEW:
      case RELEASE:
        return this.#changeHold(kind, index, reader);
    }
    const reserved = this.reservations.execute(kind, index, reader);
    if (reserved === null) throw new DecodeError("has an unknown type");
    return encodeOutcome(...reserved);
  }

  #changeHold(kind: number, index: Index, reader: ByteReader): Uint8Array {
    if (!supports({ version: this.protocol }, "holds")) throw new DecodeError("has a hold too early");
    const [outcome, hold] = changeHold(this.hold, kind, index, reader);
    this.hold = hold;
    return encodeOutcome(outcome, 0);
  }

  #create(index: Index, reader: ByteReader): Uint8Array {
    const created = readGroup(reader, index, this.#decode);
    reader.end();
    this.#checkFormat(created);
    const known = this.#byName.get(created.name);
    if (known !== undefined) return encodeOutcome("exists", known.group);
    const removing = this.#removingByName.get(created.name);
    if (removing !== undefined) return encodeOutcome("removing", removing.group);
    if (this.awaitsRestore(created.name)) return encodeOutcome("restoring", 0);
    if (this.names.conflictsWith(created)) return encodeOutcome("sharded", 0);
    if (created.founding.voters.length === 0 || created.name === "") throw new DecodeError("lists no members");
    if (index > MAX_GROUP) return encodeOutcome("tooMany", 0);
    if (!created.founding.voters.every((id) => this.#admits(id))) return encodeOutcome("hostRetiring", 0);
    if (this.hold !== null) return encodeOutcome("held", 0);
    this.#add(created);
    return encodeOutcome("made", index);
  }

  /** Release 0.14.0 cannot decode the record of a shard, and every release must apply a command alike. */
  #checkFormat(record: GroupRecord): void {
    if (isShard(record) && !supports({ version: this.protocol }, "shards")) throw new DecodeError("has a shard too early");
  }

  #remove(index: Index, kind: number, reader: ByteReader): Uint8Array {
    const name = reader.text(MAX_GROUP_NAME_BYTES);
    reader.end();
    const removing = this.#removingByName.get(name);
    if (removing !== undefined) return encodeOutcome("removing", removing.group);
    const record = this.#byName.get(name);
    if (record === undefined) return encodeOutcome("unknown", 0);
    if (this.hold !== null) return encodeOutcome("held", 0);
    this.#unlist(record);
    if (kind === BEGIN_REMOVAL) {
      this.#addRemoving(record);
      return encodeOutcome("removing", record.group);
    }
    this.#changes.push(record.group);
    this.lastRemoval = index;
    return encodeOutcome("removed", record.group);
  }

  #free(index: Index, reader: ByteReader): Uint8Array {
    const groups: number[] = [];
    while (reader.remaining > 0) groups.push(reader.u32());
    for (const record of groups.flatMap((each) => this.#removing.get(each) ?? [])) {
      const { group, name } = record;
      this.names.delete(record);
      this.#removing.delete(group);
      this.#removingByName.delete(name);
      this.#changes.push(group);
      this.lastRemoval = index;
      this.reservations.nameFreed(name);
    }
    return encodeOutcome("removed", 0);
  }

  /** A creation can be so late that its host has already retired, and is no longer recorded at all. */
  #admits(voter: MemberId): boolean {
    const isVoter = (id: MemberId): boolean => id === voter || isStandInOf(voter, id);
    for (const { hosts } of this.marks.values()) if (hosts.some(isVoter)) return false;
    return this.placement?.hosts.some(({ id, stage }) => stage === "active" && isVoter(id)) ?? true;
  }

  #place(index: Index, reader: ByteReader): Uint8Array {
    const { revision, placement } = placementAt.read(reader);
    reader.end();
    if (placement?.replicas === 0) throw new DecodeError("places no replicas");
    if (revision !== this.placementRevision) return encodeOutcome("superseded", 0);
    this.placement = placement;
    this.placementRevision = index;
    return encodeOutcome("recorded", 0);
  }

  snapshot(): Iterable<Uint8Array> {
    return chunksOf({
      knownThrough: this.knownThrough,
      groups: [...this.#byName.values()],
      placed: { revision: this.placementRevision, placement: this.placement },
      removing: [...this.#removing.values()],
      marks: [...this.marks],
      protocol: this.protocol,
      hold: this.hold,
      reserved: this.reservations.sections(),
    });
  }

  restore(chunk: Uint8Array): void {
    const reader = new ByteReader(chunk);
    this.knownThrough = reader.u64();
    this.lastRemoval = this.knownThrough;
    const count = reader.u32();
    if (count === SECTION) this.#restoreSection(reader.u8(), reader);
    else for (const record of this.#readGroups(reader, count)) this.#add(record);
    if (reader.remaining > 0) ({ revision: this.placementRevision, placement: this.placement } = placementAt.read(reader));
    reader.end();
  }

  #restoreSection(kind: number, reader: ByteReader): void {
    if (kind === BEGIN_REMOVAL) for (const record of this.#readGroups(reader, reader.u32())) this.#addRemoving(record);
    else if (kind === MARK) this.marks.set(reader.u64(), removalMark.read(reader));
    else if (kind === PROTOCOL) this.protocol = reader.u16();
    else if (kind === HOLD) this.hold = listHold.read(reader);
    else if (!this.reservations.restoreSection(kind, reader)) throw new DecodeError("has an unknown section");
  }

  *#readGroups(reader: ByteReader, count: number): Iterable<GroupRecord> {
    for (let left = count; left > 0; left -= 1) yield readGroup(reader, reader.u32(), this.#decode);
  }
}

/** A copy of the list's state, which later commands do not change. */
interface Contents {
  readonly knownThrough: Index;
  readonly groups: readonly GroupRecord[];
  readonly placed: PlacementAt;
  readonly removing: readonly GroupRecord[];
  readonly marks: readonly (readonly [Index, RemovalMark])[];
  readonly protocol: number;
  readonly hold: ListHold | null;
  /** Each starts with its kind. */
  readonly reserved: readonly Uint8Array[];
}

/** An empty list has one chunk too, which carries its index. */
function* chunksOf({ knownThrough, groups, placed, marks, protocol, hold, removing, reserved }: Contents): Iterable<Uint8Array> {
  for (let from = 0; from === 0 || from < groups.length; from += GROUPS_PER_CHUNK) {
    const writer = new ByteWriter();
    writer.u64(knownThrough);
    writeGroups(writer, groups.slice(from, from + GROUPS_PER_CHUNK));
    if (from === 0 && placed.revision > 0) placementAt.write(writer, placed);
    yield writer.finish();
  }
  if (protocol > 0) yield sectionOf(knownThrough, PROTOCOL, (writer) => writer.u16(protocol));
  if (hold !== null) yield sectionOf(knownThrough, HOLD, (writer) => listHold.write(writer, hold));
  for (const section of reserved) yield sectionOf(knownThrough, section[0] ?? 0, (writer) => writer.raw(section.subarray(1)));
  for (const [index, mark] of marks)
    yield sectionOf(knownThrough, MARK, (writer) => {
      writer.u64(index);
      removalMark.write(writer, mark);
    });
  for (let from = 0; from < removing.length; from += GROUPS_PER_CHUNK)
    yield sectionOf(knownThrough, BEGIN_REMOVAL, (writer) => writeGroups(writer, removing.slice(from, from + GROUPS_PER_CHUNK)));
}

function sectionOf(knownThrough: Index, kind: number, write: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter();
  writer.u64(knownThrough);
  writer.u32(SECTION);
  writer.u8(kind);
  write(writer);
  return writer.finish();
}

function writeGroups(writer: ByteWriter, groups: readonly GroupRecord[]): void {
  writer.u32(groups.length);
  for (const record of groups) {
    writer.u32(record.group);
    writeGroup(writer, record);
  }
}

function encodeOutcome(outcome: ListOutcome, group: number): Uint8Array {
  const writer = new ByteWriter(8);
  writer.u8(OUTCOMES.indexOf(outcome));
  writer.u32(group);
  return writer.finish();
}
