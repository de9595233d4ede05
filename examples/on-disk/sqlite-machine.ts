/** A state machine that keeps its counts in SQLite. */
import { appendFileSync } from "node:fs";
import { DatabaseSync, type StatementSync } from "node:sqlite";
import type { CommittedEntry, DurableStorage, StateMachine } from "@quorate/raft";

const COLUMNS = "(name TEXT PRIMARY KEY, count REAL NOT NULL) WITHOUT ROWID";
/**
 * A name and an amount to add. The name's length is limited, so that a snapshot's chunks stay small. The ranges are explicit,
 * because a class such as \p{L} grows with each version of Unicode, so members on different versions of Node.js would diverge.
 */
const COMMAND = /^([\w\u{a1}-\u{10ffff}-]{1,200}) (-?\d{1,9})$/u;
const ROWS_PER_CHUNK = 1000;
/** By default, SQLite throws at once if another connection holds a lock, which would stop the member. Waiting blocks its thread. */
const WAIT_FOR_LOCKS = "PRAGMA busy_timeout = 5000";

export class Tally implements StateMachine {
  /** The number of commands since the process started. */
  applied = 0;
  readonly #path: string;
  readonly #database: DatabaseSync;
  readonly #statements = new Map<string, StatementSync>();

  constructor(path: string) {
    this.#path = path;
    // SQLite would create a file that all users can read. Its -wal and -shm files get the mode of the database.
    appendFileSync(path, "", { mode: 0o600 });
    this.#database = new DatabaseSync(path);
    this.#database.exec(WAIT_FOR_LOCKS);
    // In this mode, commits are atomic but not synced. After a power loss, the node reapplies the lost ones from its own log.
    this.#database.exec(`
      PRAGMA journal_mode = WAL;
      PRAGMA synchronous = NORMAL;
      CREATE TABLE IF NOT EXISTS counts ${COLUMNS};
      CREATE TABLE IF NOT EXISTS raft (key TEXT PRIMARY KEY, value BLOB NOT NULL);
    `);
  }

  readonly durable: DurableStorage = {
    open: () => this.#sql("SELECT key, value FROM raft").all() as { key: string; value: Uint8Array }[],
    // After an exception, the node closes the database, which rolls the transaction back.
    transaction: (body) => {
      this.#database.exec("BEGIN IMMEDIATE");
      for (const { key, value } of body()) {
        if (value === null) this.#sql("DELETE FROM raft WHERE key = ?").run(key);
        else this.#sql("REPLACE INTO raft VALUES (?, ?)").run(key, value);
      }
      this.#database.exec("COMMIT");
    },
    // One synced commit makes all earlier ones durable. A checkpoint would not do, because a snapshot's reader can block it.
    sync: (done) => {
      this.#database.exec("PRAGMA synchronous = FULL; PRAGMA user_version = 1; PRAGMA synchronous = NORMAL");
      done(null);
    },
    beginRestore: () => this.#database.exec(`DROP TABLE IF EXISTS staged; CREATE TABLE staged ${COLUMNS}`),
    close: () => this.#database.close(),
  };

  #sql(text: string): StatementSync {
    const statement = this.#statements.get(text) ?? this.#database.prepare(text);
    this.#statements.set(text, statement);
    return statement;
  }

  count(name: string): number {
    return Number(this.#sql("SELECT count FROM counts WHERE name = ?").get(name)?.["count"] ?? 0);
  }

  apply(entries: readonly CommittedEntry[]): Uint8Array[] {
    this.applied += entries.length;
    return entries.map(({ data }) => {
      const [, name, amount] = COMMAND.exec(new TextDecoder().decode(data)) ?? [];
      // An exception would stop every member at this entry, so an invalid command gets a result instead.
      if (name === undefined) return Buffer.from("unchanged: type a name and a whole number, such as tea 2");
      const count = this.count(name) + Number(amount);
      this.#sql("REPLACE INTO counts VALUES (?, ?)").run(name, count);
      return Buffer.from(String(count));
    });
  }

  /** Reads through a second connection, whose transaction keeps seeing this moment while commands continue. */
  snapshot(): Iterable<Uint8Array> {
    const reader = new DatabaseSync(this.#path, { readOnly: true });
    reader.exec(WAIT_FOR_LOCKS);
    const page = reader.prepare(`SELECT name, count FROM counts WHERE name > ? ORDER BY name LIMIT ${ROWS_PER_CHUNK}`);
    reader.exec("BEGIN");
    // The transaction starts with its first read, so that read cannot wait until the node asks for a chunk.
    let rows = page.all("");
    let isOpen = true;
    const finish = (): IteratorResult<Uint8Array> => {
      if (isOpen) reader.close();
      isOpen = false;
      return { done: true, value: undefined };
    };
    const next = (): IteratorResult<Uint8Array> => {
      if (rows.length === 0) return finish();
      const value = Buffer.from(JSON.stringify(rows));
      rows = page.all(rows.at(-1)?.["name"] ?? "");
      return { done: false, value };
    };
    return { [Symbol.iterator]: () => ({ next, return: finish }) };
  }

  /** The node passes the last chunk inside a transaction, so the switch to the staged table is atomic. */
  restore(chunk: Uint8Array, last: boolean): void {
    const rows = new TextDecoder().decode(chunk) || "[]";
    this.#sql("INSERT INTO staged SELECT value ->> 'name', value ->> 'count' FROM json_each(?)").run(rows);
    if (last) this.#database.exec("DROP TABLE counts; ALTER TABLE staged RENAME TO counts");
  }
}
