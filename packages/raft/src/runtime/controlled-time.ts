/**
 * Redirects the global sources of wall-clock time, for test machines, test clusters and the simulator. A running node never uses this.
 *
 * Newer APIs are looked up at run time, because the simulator also runs in browsers, and on runtimes that lack some of them.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: this file replaces them

/** Returns whole milliseconds since 1970, or null if the running code should see the real time. */
export type WallClock = () => number | null;
export type Restore = () => void;

type Method = (this: unknown, ...args: unknown[]) => unknown;

interface Platform {
  readonly Temporal?: typeof Temporal;
  readonly process?: { readonly getBuiltinModule?: (name: string) => object };
}

const FORMATS = Intl.DateTimeFormat.prototype;
/** `Symbol.for` lets all copies of the package share one wrapper. Jest loads a copy for each test file. */
const UUID_CLOCK = Symbol.for("quorate.uuidClock");

/**
 * Makes `Date.now`, `Temporal.Now`, `Intl.DateTimeFormat` and `crypto.randomUUIDv7` read `clock`. A library may have kept a reference
 * to one of these objects, so the methods are replaced on the originals. `new Date()` also needs `dateStandIn`.
 */
export function controlTime(clock: WallClock): Restore[] {
  const { Temporal } = globalThis as Platform;
  const instant = (ms: number) => (Temporal as NonNullable<typeof Temporal>).Instant.fromEpochMilliseconds(ms);
  const zoned = (ms: number, zone: unknown = Temporal?.Now.timeZoneId()) => instant(ms).toZonedDateTimeISO(zone as string);
  const redirect = (owner: object | undefined, name: string, at: (ms: number, argument: unknown) => unknown): Restore =>
    wrap(owner, name, (original) => (...args) => {
      const ms = clock();
      return ms === null ? original.apply(owner, args) : at(ms, args[0]);
    });
  const defaultingToNow = (format: Method): Method =>
    function (date) {
      return format.call(this, date === undefined ? (clock() ?? undefined) : date);
    };
  return [
    redirect(Date, "now", (ms) => ms),
    redirect(Temporal?.Now, "instant", instant),
    redirect(Temporal?.Now, "zonedDateTimeISO", zoned),
    redirect(Temporal?.Now, "plainDateTimeISO", (ms, zone) => zoned(ms, zone).toPlainDateTime()),
    redirect(Temporal?.Now, "plainDateISO", (ms, zone) => zoned(ms, zone).toPlainDate()),
    redirect(Temporal?.Now, "plainTimeISO", (ms, zone) => zoned(ms, zone).toPlainTime()),
    wrap(FORMATS, "formatToParts", defaultingToNow),
    wrapGetter(FORMATS, "format", defaultingToNow),
    controlUuids(clock),
  ];
}

/** A replacement for the global `Date`. It is a proxy rather than a subclass, so that its instances have the real prototype. */
export function dateStandIn(clock: WallClock): DateConstructor {
  return new Proxy(Date, {
    construct: (real, args, target) =>
      Reflect.construct(real, args.length === 0 ? [clock() ?? real.now()] : args, target) as object,
    apply: (real) => new real(clock() ?? real.now()).toString(),
  });
}

/**
 * `syncNamedImports` is too slow to call for every command, so this wrapper is never removed. Without a clock, it returns the
 * original's result.
 */
function controlUuids(clock: WallClock): Restore {
  const crypto = builtin("node:crypto") as { randomUUIDv7?: Method } | undefined;
  const original = crypto?.randomUUIDv7;
  if (crypto === undefined || original === undefined) return () => undefined;
  if (UUID_CLOCK in original) return redefine(original, UUID_CLOCK, { value: clock });
  const wrapper = (...args: unknown[]): string => {
    const uuid = original(...args) as string;
    const ms = (Reflect.get(wrapper, UUID_CLOCK) as WallClock)();
    if (ms === null) return uuid;
    // The first 48 bits are the time (RFC 9562, section 5.7).
    const digits = BigInt.asUintN(48, BigInt(ms)).toString(16).padStart(12, "0");
    return `${digits.slice(0, 8)}-${digits.slice(8)}${uuid.slice(13)}`;
  };
  redefine(wrapper, UUID_CLOCK, { value: () => null });
  crypto.randomUUIDv7 = wrapper;
  syncNamedImports();
  return redefine(wrapper, UUID_CLOCK, { value: clock });
}

export function builtin(name: string): object | undefined {
  return (globalThis as Platform).process?.getBuiltinModule?.(name);
}

/** Named imports of a built-in module are copies, until they are synchronized. */
export function syncNamedImports(): void {
  (builtin("node:module") as { syncBuiltinESMExports(): void } | undefined)?.syncBuiltinESMExports();
}

/** Replaces a method, if the runtime has it. */
export function wrap(owner: object | undefined, name: string, replacement: (original: Method) => Method): Restore {
  const original = (owner as Record<string, Method | undefined> | undefined)?.[name];
  if (owner === undefined || original === undefined) return () => undefined;
  return redefine(owner, name, { value: replacement(original), writable: true });
}

/** Like `wrap`, for a getter that returns a bound method. */
function wrapGetter(owner: object, name: string, replacement: (original: Method) => Method): Restore {
  const get = Reflect.get(Object.getOwnPropertyDescriptor(owner, name) ?? {}, "get") as Method | undefined;
  // Fake timers replace the class with one that has no such getter.
  if (get === undefined) return () => undefined;
  return redefine(owner, name, {
    get(this: object) {
      return replacement(get.call(this) as Method);
    },
  });
}

export function redefine(owner: object, key: PropertyKey, descriptor: PropertyDescriptor): Restore {
  const before = Object.getOwnPropertyDescriptor(owner, key);
  Object.defineProperty(owner, key, { ...descriptor, configurable: true });
  return () => {
    if (before === undefined) Reflect.deleteProperty(owner, key);
    else Object.defineProperty(owner, key, before);
  };
}

/** Runs `body`, and then undoes the changes, the latest first. */
export function restoring<Result>(restores: readonly Restore[], body: () => Result): Result {
  try {
    return body();
  } finally {
    for (const restore of restores.toReversed()) restore();
  }
}
