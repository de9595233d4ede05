/** Waits for `work` for at most `ms`, and resolves with whether it has settled. Never rejects. */
export function settlesWithin(work: Promise<unknown>, ms: number): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const timer = setTimeout(() => resolve(false), ms);
  void Promise.allSettled([work]).then(() => resolve(true));
  return promise.finally(() => clearTimeout(timer));
}
