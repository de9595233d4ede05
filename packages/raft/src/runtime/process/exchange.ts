/**
 * Sends and receives the notes in ../wire/host-notes.ts, for all parts of a process.
 *
 * 1. A note to this process itself is delivered at once. Any other note is dropped unless its connection accepts it.
 * 2. `ask` therefore repeats a request with the same ID, and its handler must tolerate duplicates.
 * 3. Request IDs increase, even across restarts, so a response is never mistaken for the response to a later request.
 */
import { invariant } from "../../core/invariants.js";
import type { MemberId, Micros } from "../../core/types.js";
import { GROUP } from "../log/group-log.js";
import type { Task } from "../task.js";
import { HOST_NOTES, type HostNote, type NoteOfKind, type RequestKind, type ResponseTo } from "../wire/host-notes.js";
import { encodeNote } from "../wire/payload.js";
import { type AbortableCall, type Listeners, notify } from "./abortable-call.js";
import type { Peers } from "./peers.js";
import type { RunningGroups } from "./running-groups.js";

type Listener<Note> = (note: Note, from: MemberId) => void;
type WithoutId<Note> = Note extends unknown ? Omit<Note, "requestId"> : never;

/** A request before it has its ID. */
export type Question<Kind extends RequestKind> = { readonly kind: Kind } & WithoutId<NoteOfKind<Kind>>;

/** Sends responses to one request. It can be called at any later time, and more than once. */
export type Respond<Kind extends RequestKind> = (...responses: readonly Omit<ResponseTo<Kind>, "kind" | "requestId">[]) => void;

export interface Rounds<Response> {
  /** The hosts to ask in the next round. */
  readonly hosts: () => readonly MemberId[];
  /** The duration of a round, by default a heartbeat interval. */
  readonly repeatEvery?: Micros;
  readonly onResponse: Listener<Response>;
  /** Evaluated after every response and every round. */
  readonly isComplete: () => boolean;
  readonly afterRound?: () => void;
  /** A host that has not responded in this many rounds in a row is not asked again. */
  readonly silence?: { readonly rounds: number; readonly onSilent: (host: MemberId) => void };
  /** True if the response to a later request of this kind answers this one too. */
  readonly acceptsLater?: boolean;
}

export class Exchange {
  readonly #peers: Peers;
  readonly #groups: Pick<RunningGroups, "root">;
  readonly #flush: () => void;
  readonly #listeners = new Map<HostNote["kind"], Set<Listener<never>>>();

  constructor(peers: Peers, groups: Pick<RunningGroups, "root">, flush: () => void) {
    this.#peers = peers;
    this.#groups = groups;
    this.#flush = flush;
  }

  /** Returns a function that removes the listener. */
  on<Kind extends HostNote["kind"]>(kind: Kind, listener: Listener<NoteOfKind<Kind>>): () => void {
    const listeners = this.#listeners.getOrInsertComputed(kind, () => new Set());
    listeners.add(listener);
    return () => listeners.delete(listener);
  }

  serve<Kind extends RequestKind>(
    kind: Kind,
    handle: (request: NoteOfKind<Kind>, respond: Respond<Kind>, from: MemberId) => void,
  ): void {
    this.on(kind, (request, from) => {
      const head = { kind: HOST_NOTES[kind].response, requestId: (request as NoteOfKind<RequestKind>).requestId };
      handle(request, (...responses) => this.send(from, ...responses.map((body) => ({ ...body, ...head }) as never)), from);
    });
  }

  received(from: MemberId, note: HostNote): void {
    for (const listener of this.#listeners.get(note.kind) ?? []) listener(note as never, from);
  }

  reaches(host: MemberId): boolean {
    return this.#isOwn(host) || this.#peers.connectionTo(host, "main") !== null;
  }

  /** Sends the notes in order. Returns false if one was dropped, and drops those after it too. */
  send(to: MemberId, ...notes: readonly HostNote[]): boolean {
    if (this.#isOwn(to)) {
      for (const note of notes) this.received(to, note);
      return true;
    }
    const connection = this.#peers.connectionTo(to, "main");
    if (connection === null) return false;
    const isSent = notes.every((note) => this.#peers.send(connection, encodeNote(GROUP, note)));
    this.#flush();
    return isSent;
  }

  newRequestId(): number {
    const running = this.#groups.root?.running;
    invariant(running != null, "a process sends requests only after group 0 has started", "");
    return running.driver.newRequestId();
  }

  /** Sends a request in rounds until it is complete. It also returns, incomplete, if this process stops, so check for that. */
  *ask<Kind extends RequestKind>(call: AbortableCall, question: Question<Kind>, rounds: Rounds<ResponseTo<Kind>>): Task<void> {
    const { hosts, repeatEvery, onResponse, isComplete, afterRound, silence, acceptsLater = false } = rounds;
    const request = { ...question, requestId: this.newRequestId() } as NoteOfKind<RequestKind>;
    const unanswered = new Map<MemberId, number>();
    const completion: Listeners = new Set();
    const stopListening = this.on(HOST_NOTES[request.kind].response, (response, from) => {
      const isMeant = acceptsLater ? response.requestId >= request.requestId : response.requestId === request.requestId;
      if (!isMeant || !unanswered.has(from)) return;
      unanswered.set(from, 0);
      onResponse(response as never, from);
      if (isComplete()) notify(completion);
    });
    try {
      do {
        for (const host of hosts()) {
          const count = unanswered.get(host) ?? 0;
          unanswered.set(host, count + 1);
          if (silence !== undefined && count >= silence.rounds) silence.onSilent(host);
          else this.send(host, request);
        }
        if (isComplete()) return;
        yield* call.pause({ duration: repeatEvery, endsEarly: completion });
        afterRound?.();
      } while (!isComplete() && this.#groups.root?.hasStopped === false);
    } finally {
      stopListening();
    }
  }

  #isOwn(host: MemberId): boolean {
    return host === this.#groups.root?.running?.raft.id;
  }
}
