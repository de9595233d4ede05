/**
 * Lets a host's watches share their held requests. Watches that have the same query and arguments, and have last seen the same result,
 * wait for the same change, so one request serves them all.
 *
 * Nothing is cached. A watch's first query is its own, because it must be linearizable. A watch whose consumer has fallen behind
 * has seen an older result, so it gets the current one from another request, and shares again from then on.
 */
import type { RaftError } from "../../api/errors.js";
import type { ProposeResult } from "../../api/node.js";
import { notExecuted } from "../../group/outcomes.js";
import type { GroupRecord } from "../list/group-record.js";
import type { Call, CallRequest, Previous } from "./call.js";

export interface Abortable {
  giveUp(code: "aborted"): void;
}

interface Watch {
  readonly request: CallRequest;
  readonly previous: Previous;
  readonly settle: Call["settle"];
}

interface Shared {
  readonly watches: Set<Watch>;
  call: Abortable | null;
}

type Submit = (request: CallRequest, settle: Call["settle"]) => Abortable | null;

export class SharedWatches {
  readonly #submit: Submit;
  readonly #shared = new Map<string, Shared>();

  constructor(submit: Submit) {
    this.#submit = submit;
  }

  /** `settle` can be called before this returns. Its result is shared, and must not be modified. */
  hold(request: CallRequest, previous: Previous, settle: Call["settle"]): Abortable {
    const key = `${previous.record.group} ${previous.queryDigest} ${previous.seen.digest} ${request.name}`;
    const watch = { request, previous, settle };
    this.#join(key, watch);
    return { giveUp: (code) => this.#leave(key, watch, code) };
  }

  #join(key: string, watch: Watch): void {
    const existing = this.#shared.get(key);
    if (existing !== undefined) return void existing.watches.add(watch);
    const shared: Shared = { watches: new Set([watch]), call: null };
    this.#shared.set(key, shared);
    shared.call = this.#submit(watch.request, (error, result, record) => this.#ended(key, shared, error, result, record));
  }

  #ended(key: string, shared: Shared, error: RaftError | null, result: ProposeResult | null, record: GroupRecord | null): void {
    this.#shared.delete(key);
    for (const watch of shared.watches) {
      // The value has changed and changed back, and this watch joined afterwards. The result would take it back in time.
      if (result !== null && result.index < watch.previous.seen.index) this.#join(key, watch);
      else watch.settle(error, result, record);
    }
  }

  #leave(key: string, watch: Watch, code: "aborted"): void {
    const shared = this.#shared.get(key);
    if (shared?.watches.delete(watch) !== true) return;
    if (shared.watches.size === 0) shared.call?.giveUp(code);
    watch.settle(notExecuted(code, "the watch has ended"), null, null);
  }
}
