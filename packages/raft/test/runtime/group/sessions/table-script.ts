/**
 * Drives a session table and a state machine from a golden script. Each line is a log entry, and the output is its result. The
 * machine returns each command with the number of commands that it has executed.
 */

import { ByteWriter } from "../../../../src/core/bytes.js";
import type { Entry, EntryType } from "../../../../src/core/index.js";
import type { CommittedEntry, StateMachine } from "../../../../src/runtime/api/state-machine.js";
import { MachineRunner, type SnapshotChunk } from "../../../../src/runtime/group/machine/machine-runner.js";
import { encodeSessionRequest, type SessionRequest } from "../../../../src/runtime/group/session-table/request.js";
import type { SessionReply } from "../../../../src/runtime/group/session-table/table.js";
import { SessionRestore } from "../../../../src/runtime/group/session-table/table-codec.js";

const text = (bytes: Uint8Array): string => String.fromCharCode(...bytes);
const bytes = (value: string): Uint8Array => Uint8Array.from(value, (letter) => letter.charCodeAt(0));

/** Records every command that it executes. */
export class EchoMachine implements StateMachine {
  readonly executed: string[] = [];

  apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    return entries.map(({ data }) => {
      this.executed.push(text(data));
      return bytes(`${text(data)}#${this.executed.length}`);
    });
  }

  snapshot(): Iterable<Uint8Array> {
    return this.executed.map(bytes);
  }

  restore(chunk: Uint8Array): void {
    this.executed.push(text(chunk));
  }
}

export function sessionEntry(index: number, term: number, ledFor: number, request: SessionRequest): Entry {
  const data = new ByteWriter();
  data.u64(ledFor);
  data.raw(encodeSessionRequest(request));
  return { index, term, type: "session", data: data.finish() };
}

/** Snapshots a runner, and restores another from the snapshot. */
export function throughSnapshot(host: MachineRunner<EchoMachine>): {
  readonly host: MachineRunner<EchoMachine>;
  readonly chunks: readonly SnapshotChunk[];
} {
  const chunks: SnapshotChunk[] = [];
  const frozen = host.freeze();
  for (let next = frozen.next(); next.done !== true; next = frozen.next()) chunks.push(next.value);
  const machine = new EchoMachine();
  const sessions = new SessionRestore();
  for (const chunk of chunks) {
    if (chunk.part === "sessions") sessions.chunk(chunk.bytes);
    else machine.restore(chunk.bytes);
  }
  return { host: new MachineRunner(machine, sessions.finish()), chunks };
}

/** The table's full state, with one line per session. */
export function tableLines({ sessions: { sessions, time, term } }: MachineRunner<EchoMachine>): readonly string[] {
  const lines = [`time ${time / 1000} ms in term ${term}, ${sessions.size} open`];
  for (const session of sessions.values()) {
    const executed = [...session.executed].map(
      ([sequence, { index, result }]) => `${sequence}@${index}${result === null ? " not kept" : ` ${text(result)}`}`,
    );
    lines.push(
      `session ${session.id}: used at ${session.lastUsed / 1000} ms, waits from ${session.lowestWaiting}, ${session.keptBytes} bytes kept: ${executed.join(", ") || "nothing"}`,
    );
  }
  return lines;
}

export function replyText(reply: SessionReply): string {
  switch (reply.type) {
    case "opened":
      return `session ${reply.session} is open, for ${reply.expireAfter / 1000} ms`;
    case "result":
      return `"${text(reply.result)}" of index ${reply.index}/${reply.term}`;
    case "resultNotKept":
      return `executed at index ${reply.index}, the result was not kept`;
    case "forgotten":
      return `not known any more: the client waits from ${reply.lowestWaiting}`;
    case "full":
      return `${reply.open} sessions are open, no more may be`;
    default:
      return reply.type;
  }
}

export class TableScript {
  #runner = new MachineRunner(new EchoMachine());
  #index = 0;
  #term = 1;
  #ledFor = 0;
  #batch: Entry[] | null = null;

  run(line: string): string {
    const [command = "", ...args] = line.trim().split(/\s+/);
    const numbers = Object.fromEntries(
      args
        .filter((arg) => arg.includes("="))
        .map((arg) => [arg.slice(0, arg.indexOf("=")), Number(arg.slice(arg.indexOf("=") + 1))]),
    );
    const positional = args.filter((arg) => !arg.includes("="));
    const id = Number(positional[0]);
    switch (command) {
      case "leader":
        this.#term = numbers["term"] ?? this.#term;
        this.#ledFor = 0;
        return "ok\n";
      case "led":
        this.#ledFor = Number(positional[0]) * 1000;
        return "ok\n";
      case "open":
        return this.#session({
          kind: "open",
          expireAfter: (numbers["expire"] ?? 1000) * 1000,
          maxSessions: numbers["sessions"] ?? 10,
          maxRequests: numbers["requests"] ?? 4,
          maxResultBytes: numbers["bytes"] ?? 100,
        });
      case "do": {
        const sequence = Number(positional[1]);
        const lowestWaiting = numbers["from"] ?? sequence;
        return this.#session({ kind: "command", session: id, sequence, lowestWaiting, command: bytes(positional[2] ?? "") });
      }
      case "alive":
        return this.#session({ kind: "keepAlive", session: id });
      case "close":
        return this.#session({ kind: "close", session: id });
      case "plain":
        return this.#apply(this.#entry("command", bytes(positional[0] ?? "")));
      case "rubbish":
        return this.#apply(this.#entry("session", new Uint8Array(id)));
      case "batch":
        this.#batch = [];
        return "ok\n";
      case "end": {
        const entries = this.#batch ?? [];
        this.#batch = null;
        return this.#applyAll(entries);
      }
      case "snapshot": {
        const { host, chunks } = throughSnapshot(this.#runner);
        this.#runner = host;
        return `restored from ${chunks.map(({ part }) => part).join(", ") || "nothing"}\n`;
      }
      case "table":
        return `${tableLines(this.#runner).join("\n")}\n`;
      case "executed":
        return `${this.#runner.machine.executed.join(" ")}\n`;
      default:
        throw new Error(`unknown command "${command}"`);
    }
  }

  #session(request: SessionRequest): string {
    this.#index += 1;
    return this.#apply(sessionEntry(this.#index, this.#term, this.#ledFor, request));
  }

  #entry(type: EntryType, data: Uint8Array): Entry {
    this.#index += 1;
    return { index: this.#index, term: this.#term, type, data };
  }

  #apply(entry: Entry): string {
    if (this.#batch === null) return this.#applyAll([entry]);
    this.#batch.push(entry);
    return "ok\n";
  }

  #applyAll(entries: readonly Entry[]): string {
    let output = "";
    this.#runner.apply(entries, (index, term, result, reply) => {
      const outcome = reply === undefined ? `"${text(result ?? new Uint8Array(0))}"` : replyText(reply);
      output += `${index}/${term}: ${outcome}\n`;
    });
    return output;
  }
}
