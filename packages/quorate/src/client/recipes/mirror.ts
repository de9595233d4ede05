/** A local, read-only copy of a range of keys, which a watch keeps current. */
import { isNamedAfterItsLease, type KeyValue } from "../../protocol/index.js";
import type { RequestOptions } from "../calls.js";
import type { Codec } from "../codec.js";
import { toEntry } from "../entries.js";
import { messageOf } from "../errors.js";
import { type Keys, keyText, rangeOf } from "../keys.js";
import { type LockKeyOptions, omitsLockKeys } from "../lock-keys.js";
import { link } from "../signals.js";
import { warnOnce } from "../warnings.js";
import { type Replica, readSnapshot, replicate } from "../watch/replica.js";
import type { LockContext } from "./context.js";

/** Options of `store.mirror`. `timeoutMs` applies to the first load, and `signal` also closes the mirror. */
export interface MirrorOptions extends RequestOptions, LockKeyOptions {}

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

class MirrorMap<Value> extends Map<string, Value> implements Mirror<Value> {
  readonly #stopped = new AbortController();
  #revision = 0;

  static async open<Value>(
    context: LockContext,
    codec: Codec<Value>,
    keys: Keys,
    options: MirrorOptions,
  ): Promise<Mirror<Value>> {
    const { calls, backgroundWatches: watches } = context;
    const range = rangeOf(keys);
    const { signal, timeoutMs } = options;
    const map = new MirrorMap<Value>();
    const replica = map.#replica(codec, omitsLockKeys(range, options));
    const snapshot = await readSnapshot(calls, range, { signal, timeoutMs });
    replica.reset(snapshot);
    const either = link(map.#stopped.signal, signal);
    const start = { revision: snapshot.revision, clusterId: snapshot.clusterId };
    void replicate({ calls, watches }, range, replica, either.signal, start).then(either[Symbol.dispose]);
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

  /** Neither method awaits, which is what makes each revision atomic for readers. */
  #replica(codec: Codec<Value>, omitsLocks: boolean): Replica {
    const put = (keyValue: KeyValue): void => {
      const key = keyText(keyValue.key);
      try {
        if (omitsLocks && isNamedAfterItsLease(keyValue)) this.delete(key);
        else this.set(key, toEntry(codec, keyValue).value);
      } catch (error) {
        // Keeping the previous value would make this process disagree with one that starts later.
        this.delete(key);
        warnOnce(`a mirror omits a key: ${messageOf(error)}`);
      }
    };
    return {
      reset: ({ keyValues, revision }) => {
        this.clear();
        for (const each of keyValues) put(each);
        this.#revision = revision;
      },
      apply: (events) => {
        for (const { isDelete, keyValue } of events) {
          if (isDelete) this.delete(keyText(keyValue.key));
          else put(keyValue);
          this.#revision = keyValue.modRevision;
        }
      },
    };
  }
}

export function openMirror<Value>(
  context: LockContext,
  codec: Codec<Value>,
  keys: Keys,
  options: MirrorOptions,
): Promise<Mirror<Value>> {
  return MirrorMap.open(context, codec, keys, options);
}
