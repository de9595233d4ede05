/**
 * Encodes the session table as snapshot chunks, which precede those of the state machine. A table that has never been used
 * produces no chunks, so sessions add nothing to the snapshots of programs that do not use them.
 *
 * The first chunk holds version u8, time u64, term u64, and the start of the term u64. Each chunk then holds complete sessions:
 * id u64, expireAfter u64, maxRequests u32, maxResultBytes u32, lastUsed u64, lowestWaiting u64, count u32, and for each executed
 * command: sequence u64, index u64, term u64, kept u8 and, if kept is 1, length u32 and the result.
 */
import { ByteReader, ByteWriter, DecodeError } from "../../../core/bytes.js";
import { struct, u32, u64 } from "../../wire/fields.js";
import { type Session, SessionTable } from "./table.js";

const VERSION = 1;
const CHUNK_BYTES = 64 * 1024;
const EXECUTED_BYTES = 25;

/** The table's cluster time fields. */
export const clusterTime = struct<Pick<SessionTable, "time" | "term" | "termBegan">>({ time: u64, term: u64, termBegan: u64 });

/** A session without its commands. */
const sessionHead = struct<Omit<Session, "executed" | "keptBytes">>({
  id: u64,
  expireAfter: u64,
  maxRequests: u32,
  maxResultBytes: u32,
  lastUsed: u64,
  lowestWaiting: u64,
});

/** Captures the table's state before returning. The chunks are encoded lazily. */
export function freezeSessions(table: SessionTable): Iterator<Uint8Array> {
  if (table.isPristine) return [][Symbol.iterator]();
  const head = new ByteWriter();
  head.u8(VERSION);
  clusterTime.write(head, table);
  // Copy the mutable parts of each session now. Results are immutable, and can be shared.
  const sessions = [...table.sessions.values()].map((session) => ({ ...session, executed: new Map(session.executed) }));
  return (function* () {
    yield head.finish();
    let chunk = new ByteWriter(CHUNK_BYTES);
    for (const session of sessions) {
      writeSession(chunk, session);
      if (chunk.length < CHUNK_BYTES) continue;
      yield chunk.finish();
      chunk = new ByteWriter(CHUNK_BYTES);
    }
    if (chunk.length > 0) yield chunk.finish();
  })();
}

export function writeSession(writer: ByteWriter, session: Session): void {
  sessionHead.write(writer, session);
  writer.u32(session.executed.size);
  for (const [sequence, { index, term, result }] of session.executed) {
    writer.u64(sequence);
    writer.u64(index);
    writer.u64(term);
    writer.u8(result === null ? 0 : 1);
    if (result !== null) writer.blob(result);
  }
}

/** Restores a new table from snapshot chunks. */
export class SessionRestore {
  readonly table = new SessionTable();
  #begun = false;

  /** Throws a DecodeError if the chunk is not valid session data. */
  chunk(bytes: Uint8Array): void {
    const reader = new ByteReader(bytes);
    if (!this.#begun) {
      this.#begun = true;
      const version = reader.u8();
      if (version !== VERSION)
        throw new DecodeError(`contains sessions of version ${version}, but this node supports version ${VERSION}`);
      Object.assign(this.table, clusterTime.read(reader));
    }
    while (reader.remaining > 0) readSession(reader, this.table);
  }

  finish(): SessionTable {
    this.table.updateNextExpiry();
    return this.table;
  }
}

/** Decodes one session and adds it to the table. */
export function readSession(reader: ByteReader, table: SessionTable): void {
  const session: Session = { ...sessionHead.read(reader), executed: new Map(), keptBytes: 0 };
  const count = reader.count(EXECUTED_BYTES, session.maxRequests);
  for (let position = 0; position < count; position += 1) {
    const sequence = reader.u64();
    const at = { index: reader.u64(), term: reader.u64() };
    const result = reader.flag() ? reader.blob().slice() : null;
    session.keptBytes += result?.length ?? 0;
    session.executed.set(sequence, { ...at, result });
  }
  table.sessions.set(session.id, session);
}
