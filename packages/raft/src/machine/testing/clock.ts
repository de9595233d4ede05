/**
 * Calls `body` while `Date` reports a fixed time. Commands read the time from `Date`, so the global has to be replaced. The body is
 * synchronous, so no other code sees the replacement.
 */
export function atTime<Result>(now: number, body: () => Result): Result {
  const original = Date;
  const originalNow = Object.getOwnPropertyDescriptor(original, "now") as PropertyDescriptor;
  // A library may have kept a reference to `Date`, so `now` is replaced on the original.
  Object.defineProperty(original, "now", { value: () => now, configurable: true, writable: true });
  // A proxy rather than a subclass, because the codec accepts only dates with the real prototype.
  globalThis.Date = new Proxy(original, {
    construct: (real, args, target) => Reflect.construct(real, args.length === 0 ? [now] : args, target) as object,
    apply: (real) => new real(now).toString(),
  });
  try {
    return body();
  } finally {
    globalThis.Date = original;
    Object.defineProperty(original, "now", originalNow);
  }
}
