/** A local, read-only copy of a range of keys, which a watch keeps current. */
import { detached } from "@quorate/raft/internal";
import { isNamedAfterItsLease, type KeyValue } from "../../protocol/index.js";
import { nextTurn } from "../basics/clock.js";
import { type Codec, isPending } from "../basics/codec.js";
import { link } from "../basics/signals.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { type BadValue, type BadValueOptions, type Entry, toEntryOrSkip } from "./entries.js";
import { type Keys, keyText, rangeOf } from "./keys.js";
import { type LockKeyOptions, omitsLockKeys } from "./lock-keys.js";
import { type Replica, readSnapshot, replicate } from "./watch/replica.js";
import type { Watches } from "./watch/watches.js";

/**
 * Options of `store.mirror`. `timeoutMs` applies to the first load, and `signal` also closes the mirror. A mirror never shows a bad
 * value, and warns about it unless `onBadValue` is set.
 */
export interface MirrorOptions extends RequestOptions, LockKeyOptions, BadValueOptions {
  /**
   * Keeps a key's last valid value when a bad one is written, instead of omitting the key. A mirror that opens later has no such
   * value, so processes can then disagree. Default: false.
   */
  readonly keepLastValid?: boolean | undefined;
}

/**
 * A map from full keys to values. It changes only between turns of the event loop or at an `await`, and always shows the keys as
 * they were at one revision.
 */
export interface Mirror<Value> extends ReadonlyMap<string, Value>, Disposable {
  /** The revision that the map shows. Writes to other keys do not advance it. */
  readonly revision: number;
  /** Stops the updates. The map keeps its last contents. */
  close(): void;
}

interface MirrorContext {
  readonly calls: Calls;
  readonly backgroundWatches: Watches;
}

/** Decoding a large snapshot at once would block the event loop. */
const DECODED_PER_TURN = 2000;

export class MirrorMap<Value> extends Map<string, Value> implements Mirror<Value> {
  readonly #stopped = new AbortController();
  #revision = 0;

  static async open<Value>(
    context: MirrorContext,
    codec: Codec<Value, never>,
    keys: Keys,
    options: MirrorOptions,
  ): Promise<Mirror<Value>> {
    const { calls, backgroundWatches: watches } = context;
    const range = rangeOf(keys);
    const { signal, timeoutMs } = options;
    const map = new MirrorMap<Value>();
    const replica = map.#replica(codec, omitsLockKeys(range, options), calls, options);
    const snapshot = await readSnapshot(calls, range, { signal, timeoutMs });
    await replica.reset(snapshot);
    const either = link(map.#stopped.signal, signal);
    const start = { revision: snapshot.revision, clusterId: snapshot.clusterId };
    void detached(() => replicate({ calls, watches }, range, replica, either.signal, start).then(either[Symbol.dispose]));
    return map;
  }

  get revision(): number {
    return this.#revision;
  }

  close(): void {
    this.#stopped.abort();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /** Values are decoded first. Nothing awaits while the map is changing, which is what makes each revision atomic for readers. */
  #replica(codec: Codec<Value, never>, omitsLocks: boolean, { log, clock }: Calls, options: MirrorOptions): Replica {
    const keeps = (key: string): boolean => options.keepLastValid === true && this.has(key);
    const onBadValue = async (bad: BadValue): Promise<void> => {
      try {
        if (options.onBadValue !== undefined) await options.onBadValue(bad);
        else log.warnOnce(`a mirror ${keeps(bad.key) ? "keeps the last valid value of" : "omits"} a key: ${bad.error.message}`);
      } catch (error) {
        log.failure("the onBadValue function of a mirror failed", error, { key: bad.key });
      }
    };
    const isOmitted = (keyValue: KeyValue): boolean => omitsLocks && isNamedAfterItsLease(keyValue);
    /** Resolves with null for a bad value. */
    const decode = (keyValue: KeyValue) => toEntryOrSkip(codec, keyValue, { onBadValue });
    return {
      reset: async ({ keyValues, revision }) => {
        const entries: Pick<Entry<Value>, "key" | "value">[] = [];
        for (const [index, each] of keyValues.entries()) {
          if ((index + 1) % DECODED_PER_TURN === 0) await nextTurn(clock);
          if (isOmitted(each)) continue;
          const decoded = decode(each);
          const entry = isPending(decoded) ? await decoded : decoded;
          const key = entry?.key ?? keyText(each.key);
          if (entry !== null || keeps(key)) entries.push(entry ?? { key, value: this.get(key) as Value });
        }
        if (this.#stopped.signal.aborted) return;
        this.clear();
        for (const { key, value } of entries) this.set(key, value);
        this.#revision = revision;
      },
      apply: async (events) => {
        const entries: (Entry<Value> | null | "absent")[] = [];
        for (const { isDelete, keyValue } of events) {
          const decoded = isDelete || isOmitted(keyValue) ? "absent" : decode(keyValue);
          entries.push(isPending(decoded) ? await decoded : decoded);
        }
        if (this.#stopped.signal.aborted) return;
        for (const [index, { keyValue }] of events.entries()) {
          const entry = entries[index];
          if (entry && entry !== "absent") this.set(entry.key, entry.value);
          else if (entry === "absent" || options.keepLastValid !== true) this.delete(keyText(keyValue.key));
          this.#revision = keyValue.modRevision;
        }
      },
    };
  }
}
