/** The form of every public iterator. */

/**
 * Lets `return`, `throw` and disposal end a pending `next`. An async generator queues them behind it instead, so a consumer that
 * has left, such as a destroyed `Readable.from`, would hold a watch until its next item.
 *
 * `stop` is aborted first, and must make the source stop waiting. Whatever the source then yields or throws is discarded.
 */
export function interruptible<Item>(source: AsyncIterator<Item, void>, stop?: { abort(): void }): AsyncGenerator<Item, void> {
  const pending = new Set<(result: IteratorResult<Item, void>) => void>();
  const done = (): IteratorReturnResult<void> => ({ done: true, value: undefined });
  let hasEnded = false;

  async function end(): Promise<IteratorReturnResult<void>> {
    if (hasEnded) return done();
    hasEnded = true;
    stop?.abort();
    const released = source.return?.();
    // A busy source may be awaiting a callback of the consumer, which nothing can interrupt.
    if (pending.size === 0) await released;
    else released?.catch(() => undefined);
    for (const resolve of pending) resolve(done());
    return done();
  }

  return {
    next: () =>
      new Promise((resolve, reject) => {
        if (hasEnded) return resolve(done());
        pending.add(resolve);
        source.next().then(
          (result) => pending.delete(resolve) && resolve(result),
          (error: unknown) => pending.delete(resolve) && reject(error),
        );
      }),
    return: end,
    async throw(error: unknown) {
      await end();
      throw error;
    },
    async [Symbol.asyncDispose]() {
      await end();
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}
