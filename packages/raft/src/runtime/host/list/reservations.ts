/**
 * The part of the group list that restores use. The promise: a restored group is complete on all its voters before anything can reach
 * it, and nobody creates an empty group in its place.
 *
 * 1. A restore first *reserves* a group, which gets its number and initial members, but is not listed. No host runs it, and its name
 *    cannot be created. Once all its voters have stored the backup, it is *published*, and starts like any other group.
 * 2. If a group has the name, publishing begins to remove that group. The entry that frees it gives its name to the replacement.
 * 3. A reservation that is not published can be dropped at any time, which frees its number. A published one never is.
 * 4. While the restore of a whole backup is open, only its owner can add groups. The list records which of them it has published, so a
 *    repetition skips those even if they have been removed since. Opening it again makes another host its owner.
 *
 * Commands, after their kind u8: 11 has an `Opening`, 12 the manifest's checksum, 13 nothing, 14 a `Claim` and the group's
 * record, 15 a group u32, and 16 a u32 for each group.
 *
 * Snapshot sections: 11 has the checksum of the last finished restore, a flag followed by the `Opening` of the open one, and the
 * position u32 of each group that is done. 12 has the position of each group that the last finished restore has published. 14 has
 * one reservation's claim, a flag for whether it is published, and its number u32 and record.
 */
import { type ByteReader, ByteWriter, DecodeError } from "../../../core/bytes.js";
import type { Index, MemberId } from "../../../core/types.js";
import { flag, optional, struct, text, u32 } from "../../wire/fields.js";
import { MAX_MEMBER_ID_BYTES } from "../../wire/messages.js";
import type { ListOutcome } from "./group-list.js";
import { type GroupRecord, readGroup, writeGroup } from "./group-record.js";
import type { TakenNames } from "./taken-names.js";

const OPEN = 11;
const FINISH = 12;
const CANCEL = 13;
const RESERVE = 14;
const PUBLISH = 15;
const DROP = 16;
const MAX_GROUP = 2 ** 32 - 1;

export interface Claim {
  /** The host that fills the group. */
  readonly owner: MemberId;
  /** For a group of a whole backup: that backup's checksum, and the group's position in its manifest. */
  readonly part: { readonly backup: string; readonly position: number } | null;
  readonly mayReplace: boolean;
}

export interface Reservation extends Claim {
  readonly record: GroupRecord;
  /** True for a published replacement, which waits for its name. */
  readonly isFilled: boolean;
}

interface Opening {
  /** The checksum of the manifest. */
  readonly backup: string;
  readonly owner: MemberId;
}

export interface OpenRestore extends Opening {
  /** The positions of the groups that have been published. */
  readonly done: Set<number>;
}

const backupId = text(64);
const opening = struct<Opening>({ backup: backupId, owner: text(MAX_MEMBER_ID_BYTES) });
const claim = struct<Claim>({
  owner: text(MAX_MEMBER_ID_BYTES),
  part: optional(struct({ backup: backupId, position: u32 })),
  mayReplace: flag,
});

function command(kind: number, write?: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(kind);
  write?.(writer);
  return writer.finish();
}

export const encodeOpenRestore = (restore: Opening): Uint8Array => command(OPEN, (writer) => opening.write(writer, restore));
export const encodeFinishRestore = (backup: string): Uint8Array => command(FINISH, (writer) => backupId.write(writer, backup));
export const encodeCancelRestore = (): Uint8Array => command(CANCEL);
export const encodePublish = (group: number): Uint8Array => command(PUBLISH, (writer) => writer.u32(group));

export function encodeDrop(groups: readonly number[]): Uint8Array {
  return command(DROP, (writer) => {
    for (const group of groups) writer.u32(group);
  });
}

export function encodeReserve(record: Omit<GroupRecord, "group">, wanted: Claim): Uint8Array {
  return command(RESERVE, (writer) => {
    claim.write(writer, wanted);
    writeGroup(writer, record);
  });
}

function readNumbers(reader: ByteReader): Set<number> {
  const numbers = new Set<number>();
  while (reader.remaining > 0) numbers.add(reader.u32());
  return numbers;
}

/** What the reservations need of the rest of the list. */
export interface Names {
  readonly names: TakenNames;
  checkFormat(record: GroupRecord): void;
  find(name: string): GroupRecord | null;
  findRemoving(name: string): GroupRecord | null;
  has(group: number): boolean;
  admits(voter: MemberId): boolean;
  isHeld(): boolean;
  add(record: GroupRecord): void;
  beginRemoval(record: GroupRecord): void;
  /** The hosts must delete what they have of this group. */
  dropped(group: number): void;
}

type Result = readonly [ListOutcome, group: number];

export class Reservations {
  readonly #list: Names;
  readonly #byNumber = new Map<number, Reservation>();
  readonly #byName = new Map<string, Reservation>();
  /** The number of the group that each replacement has replaced. It is only a hint, which a snapshot does not keep. */
  readonly predecessors = new WeakMap<GroupRecord, number>();
  restore: OpenRestore | null = null;
  /** The backup whose restore has finished last, or "". Its caller may not have heard of that. */
  finished = "";
  /** The positions of the groups that this restore has published. It has skipped the others. */
  finishedParts: ReadonlySet<number> = new Set();

  constructor(list: Names) {
    this.#list = list;
  }

  get all(): Iterable<Reservation> {
    return this.#byNumber.values();
  }

  /** The groups that are published, and wait for their names. */
  get replacements(): readonly GroupRecord[] {
    return [...this.all].filter(({ isFilled }) => isFilled).map(({ record }) => record);
  }

  get(group: number): Reservation | undefined {
    return this.#byNumber.get(group);
  }

  find(name: string): Reservation | undefined {
    return this.#byName.get(name);
  }

  /** Returns null for a command of another kind. */
  execute(kind: number, index: Index, reader: ByteReader): Result | null {
    if (kind === OPEN) return this.#open(opening.read(reader));
    if (kind === FINISH) return this.#finish(backupId.read(reader));
    if (kind === CANCEL) return this.#end("");
    if (kind === RESERVE) return this.#reserve({ ...claim.read(reader), record: readGroup(reader, index), isFilled: false });
    if (kind === PUBLISH) return this.#publish(reader.u32());
    if (kind !== DROP) return null;
    const groups = readNumbers(reader);
    this.#dropIf(({ record }) => groups.has(record.group));
    return ["recorded", 0];
  }

  #open({ backup, owner }: Opening): Result {
    if (backup === this.finished) return ["exists", 0];
    if (this.restore !== null && this.restore.backup !== backup) return ["restoring", 0];
    this.restore = { backup, owner, done: this.restore?.done ?? new Set() };
    return ["recorded", 0];
  }

  #finish(backup: string): Result {
    if (backup === this.restore?.backup) return this.#end(backup);
    return [backup === this.finished ? "recorded" : "superseded", 0];
  }

  #end(finished: string): Result {
    this.#dropIf(({ part }) => part !== null);
    this.finishedParts = (finished === "" ? undefined : this.restore?.done) ?? new Set();
    this.restore = null;
    this.finished = finished;
    return ["recorded", 0];
  }

  #reserve(wanted: Reservation): Result {
    const { record, part, owner, mayReplace } = wanted;
    const { restore } = this;
    if (record.founding.voters.length === 0 || record.name === "") throw new DecodeError("lists no members");
    this.#list.checkFormat(record);
    if (part !== null && (restore?.backup !== part.backup || restore.owner !== owner)) return ["superseded", 0];
    if (part !== null && restore?.done.has(part.position) === true) return ["recorded", 0];
    const removing = this.#list.findRemoving(record.name);
    if (removing !== null) return ["removing", removing.group];
    const known = this.#list.find(record.name);
    if (known !== null && !(mayReplace && known.kind === record.kind)) return ["exists", known.group];
    if (known === null && part === null && restore !== null) return ["restoring", 0];
    if (known === null && this.#list.names.conflictsWith(record)) return ["sharded", 0];
    if (record.group > MAX_GROUP) return ["tooMany", 0];
    if (!this.#isAdmitted(record)) return ["hostRetiring", 0];
    this.#dropIf((earlier) => earlier.record.name === record.name);
    this.#set(wanted);
    return ["made", record.group];
  }

  /** The result has the group that is being replaced, or 0. */
  #publish(group: number): Result {
    const reservation = this.#byNumber.get(group);
    if (reservation === undefined) return [this.#list.has(group) ? "made" : "unknown", 0];
    const { record, part, isFilled } = reservation;
    if (!isFilled && !this.#isAdmitted(record)) return ["hostRetiring", 0];
    if (!isFilled && this.#list.isHeld()) return ["held", 0];
    if (part !== null) this.restore?.done.add(part.position);
    this.#set({ ...reservation, isFilled: true });
    const listed = this.#list.find(record.name);
    if (listed !== null) this.#list.beginRemoval(listed);
    const replaced = this.#list.findRemoving(record.name);
    if (replaced === null) this.nameFreed(record.name);
    else this.predecessors.set(record, replaced.group);
    return ["made", replaced?.group ?? 0];
  }

  nameFreed(name: string): void {
    const reservation = this.#byName.get(name);
    if (reservation?.isFilled !== true) return;
    this.#delete(reservation.record);
    this.#list.add(reservation.record);
  }

  /** No leader speaks for a reserved group, so it could not keep a host from being removed. */
  hostsMarked(): void {
    this.#dropIf(({ record }) => !this.#isAdmitted(record));
  }

  #isAdmitted({ founding }: GroupRecord): boolean {
    return founding.voters.every((id) => this.#list.admits(id));
  }

  #dropIf(isMeant: (reservation: Reservation) => boolean): void {
    for (const reservation of this.all) {
      if (reservation.isFilled || !isMeant(reservation)) continue;
      this.#delete(reservation.record);
      this.#list.dropped(reservation.record.group);
    }
  }

  #set(reservation: Reservation): void {
    this.#byNumber.set(reservation.record.group, reservation);
    this.#byName.set(reservation.record.name, reservation);
    this.#list.names.add(reservation.record);
  }

  #delete(record: GroupRecord): void {
    this.#byNumber.delete(record.group);
    this.#byName.delete(record.name);
    this.#list.names.delete(record);
  }

  /** The sections of a snapshot, each with its kind. */
  sections(): readonly Uint8Array[] {
    const { restore, finished } = this;
    const reservations = Array.from(this.all, (reservation) =>
      command(RESERVE, (writer) => {
        claim.write(writer, reservation);
        flag.write(writer, reservation.isFilled);
        writer.u32(reservation.record.group);
        writeGroup(writer, reservation.record);
      }),
    );
    if (restore === null && finished === "") return reservations;
    const state = command(OPEN, (writer) => {
      backupId.write(writer, finished);
      optional(opening).write(writer, restore);
      for (const position of restore?.done ?? []) writer.u32(position);
    });
    const parts = command(FINISH, (writer) => {
      for (const position of this.finishedParts) writer.u32(position);
    });
    return [...reservations, state, parts];
  }

  /** Returns false for a section of another kind. */
  restoreSection(kind: number, reader: ByteReader): boolean {
    if (kind === RESERVE)
      this.#set({ ...claim.read(reader), isFilled: flag.read(reader), record: readGroup(reader, reader.u32()) });
    if (kind === FINISH) this.finishedParts = readNumbers(reader);
    if (kind !== OPEN) return kind === RESERVE || kind === FINISH;
    this.finished = backupId.read(reader);
    const restore = optional(opening).read(reader);
    this.restore = restore && { ...restore, done: readNumbers(reader) };
    return true;
  }
}
