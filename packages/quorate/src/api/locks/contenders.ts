/**
 * What a member remembers about the calls for one key, which are those with the same name and lease. A retry overlaps with the
 * call that it replaces, so the calls clean up together: the last one to leave does it for all.
 *
 * The key stays if a call may have been granted the lock: the response did not reach the client; the failed calls went through
 * different members, and the key reached the front of the queue first; or the member could not learn the outcome of its write,
 * because it stopped, the cluster was at its session limit, or its session expired after ten idle minutes.
 */

/** The writes of a key by calls that have failed. None of those calls was granted the lock. */
export interface Abandoned {
  /** The revision at which the key was created. */
  readonly token: number;
  readonly writes: number;
  readonly lastRevision: number;
}

/** One call's write of its key. */
export interface Written {
  readonly token: number;
  readonly revision: number;
}

export interface Contender {
  /** `failed` is the write of a call that has failed, or null if it wrote nothing that is left to clean up. */
  leave(failed: Written | null, cleanUp: (abandoned: Abandoned) => Promise<void>): Promise<void>;
}

export class Contenders {
  /** An entry lasts only while a call or its cleanup is in progress. */
  readonly #keys = new Map<string, { calls: number; abandoned: Abandoned | null }>();

  enter(key: Uint8Array): Contender {
    const name = Buffer.from(key).toString("latin1");
    const entry = this.#keys.getOrInsert(name, { calls: 0, abandoned: null });
    entry.calls += 1;
    return {
      leave: async (failed, cleanUp) => {
        if (failed !== null) entry.abandoned = withWrite(entry.abandoned, failed);
        // Another call may come and fail during the cleanup.
        for (let done: Abandoned | null = null; entry.calls === 1 && entry.abandoned !== null && entry.abandoned !== done;) {
          done = entry.abandoned;
          await cleanUp(done);
        }
        entry.calls -= 1;
        if (entry.calls === 0) this.#keys.delete(name);
      },
    };
  }
}

function withWrite(abandoned: Abandoned | null, { token, revision }: Written): Abandoned {
  if (abandoned === null || abandoned.token < token) return { token, writes: 1, lastRevision: revision };
  // The write belongs to a key that has since been deleted.
  if (abandoned.token > token) return abandoned;
  return { token, writes: abandoned.writes + 1, lastRevision: Math.max(abandoned.lastRevision, revision) };
}
