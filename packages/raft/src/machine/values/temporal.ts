/**
 * Temporal values in the default codec. Each is stored as the name of its type and a text, which must not change
 * (docs/internals/versioned-machines.md).
 *
 * 1. The text is exact. `toString` alone is not: it rebalances a duration, omits reference dates, and ties a zoned time to the current
 *    rules of its time zone.
 * 2. Only direct instances of the global `Temporal`'s classes count. That global is looked up on use, because a runtime may lack it.
 * 3. Release 0.14.0 cannot decode them, so the checks of a value refuse them inside `withTemporalGate`. Encoding and decoding do not
 *    depend on the gate, so it can neither change a value nor make a stored one unreachable.
 */

type Namespace = typeof Temporal;
type Name = Exclude<keyof Namespace, "Now">;

interface Format {
  write(value: never, temporal: Namespace): string;
  read(text: string, temporal: Namespace): object;
}

const PREFIX = "Temporal.";
const DURATION_FIELDS = [
  "years",
  "months",
  "weeks",
  "days",
  "hours",
  "minutes",
  "seconds",
  "milliseconds",
  "microseconds",
  "nanoseconds",
] as const;
const ISO_DATE = /^([+-]?\d+)-(\d\d)-(\d\d)\[u-ca=(.+)\]$/;
const ZONED = /^([^[]+Z)\[([^\]]+)\]\[u-ca=([^\]]+)\]$/;

const asString = (name: "Instant" | "PlainDate" | "PlainDateTime" | "PlainTime"): Format => ({
  write: (value: { toString(): string }) => value.toString(),
  read: (text, temporal) => temporal[name].from(text),
});

function withReference(
  create: (temporal: Namespace, year: number, month: number, day: number, calendar: string) => object,
): Format {
  return {
    write: (value: Temporal.PlainYearMonth | Temporal.PlainMonthDay) => value.toString({ calendarName: "always" }),
    read(text, temporal) {
      const [, year, month, day, calendar = ""] = ISO_DATE.exec(text) ?? [];
      return create(temporal, Number(year), Number(month), Number(day), calendar);
    },
  };
}

const FORMATS: Readonly<Record<Name, Format>> = {
  Instant: asString("Instant"),
  PlainDate: asString("PlainDate"),
  PlainDateTime: asString("PlainDateTime"),
  PlainTime: asString("PlainTime"),
  PlainYearMonth: withReference(
    (temporal, year, month, day, calendar) => new temporal.PlainYearMonth(year, month, calendar, day),
  ),
  PlainMonthDay: withReference((temporal, year, month, day, calendar) => new temporal.PlainMonthDay(month, day, calendar, year)),
  ZonedDateTime: {
    write: (value: Temporal.ZonedDateTime) => `${value.toInstant().toString()}[${value.timeZoneId}][u-ca=${value.calendarId}]`,
    read(text, temporal) {
      const [, instant = "", timeZone = "", calendar] = ZONED.exec(text) ?? [];
      return new temporal.ZonedDateTime(temporal.Instant.from(instant).epochNanoseconds, timeZone, calendar);
    },
  },
  Duration: {
    write: (value: Temporal.Duration) => DURATION_FIELDS.map((field) => value[field]).join(),
    read: (text, temporal) => new temporal.Duration(...text.split(",").map(Number)),
  },
};

function namespace(): Namespace | undefined {
  return (globalThis as { readonly Temporal?: Namespace }).Temporal;
}

function nameIn(type: unknown): Name | null {
  const name = typeof type === "string" && type.startsWith(PREFIX) ? type.slice(PREFIX.length) : "";
  return Object.hasOwn(FORMATS, name) ? (name as Name) : null;
}

let known: { readonly temporal: Namespace | undefined; readonly names: ReadonlyMap<unknown, Name> } | null = null;

function nameOf(leaf: object): Name | undefined {
  const temporal = namespace();
  if (temporal === undefined) return undefined;
  if (known?.temporal !== temporal)
    known = { temporal, names: new Map((Object.keys(FORMATS) as Name[]).map((name) => [temporal[name].prototype, name])) };
  return known.names.get(Reflect.getPrototypeOf(leaf));
}

/** Returns a type such as `Temporal.Instant`, or null for any other object. */
export function temporalTypeOf(leaf: object): string | null {
  const name = nameOf(leaf);
  return name === undefined ? null : PREFIX + name;
}

export function isTemporalType(type: string): boolean {
  return nameIn(type) !== null;
}

/** The copy lacks any property that was added to the original. Returns any other leaf unchanged. */
export function copyTemporal(leaf: object): object {
  const name = nameOf(leaf);
  return name === undefined ? leaf : (namespace() as Namespace)[name].from(leaf as never);
}

/** `leaf` must have a `temporalTypeOf`. */
export function temporalText(leaf: object): string {
  // An added property could hide a method.
  const value = Reflect.ownKeys(leaf).length === 0 ? leaf : copyTemporal(leaf);
  return FORMATS[nameOf(leaf) as Name].write(value as never, namespace() as Namespace);
}

/** `type` must satisfy `isTemporalType`. Throws a RangeError if this runtime does not accept the text. */
export function temporalFrom(type: string, text: string): object {
  const temporal = namespace();
  if (temporal === undefined)
    throw new Error(
      `the data contains a ${type}, but this runtime has no Temporal: use Node.js 26 or later, or install a polyfill as the global Temporal`,
    );
  try {
    return FORMATS[nameIn(type) as Name].read(text, temporal);
  } catch (cause) {
    const value = `${type} ${JSON.stringify(text.slice(0, 120))}`;
    throw new RangeError(
      `this runtime cannot create the ${value}: if its time zone or calendar is unknown here, update the runtime`,
      { cause },
    );
  }
}

/** For tools that display values, because `util.inspect` shows no contents. Returns null for any other object. */
export function describeTemporal(leaf: object): string | null {
  const type = temporalTypeOf(leaf);
  return type && `${type} ${(copyTemporal(leaf) as Temporal.Instant).toString()}`;
}

// ---- The gate ----

/** Returns the remedy if Temporal values are refused, and otherwise null. It is called only when a check finds such a value. */
export type TemporalGate = () => string | null;

export const UNTIL_UPGRADED =
  "Temporal values need every member or host to run a Quorate release after 0.14.0, so finish the upgrade, and start every member or host that is down";

let gate: TemporalGate | null = null;

export function withTemporalGate<Result>(inner: TemporalGate, body: () => Result): Result {
  const outer = gate;
  gate = inner;
  try {
    return body();
  } finally {
    gate = outer;
  }
}

/** Refuses Temporal values in `body`, because a member of release 0.14.0 might get them. */
export function beforeUpgrade<Result>(body: () => Result): Result {
  return withTemporalGate(() => UNTIL_UPGRADED, body);
}

export function temporalRefusal(): string | null {
  return gate?.() ?? null;
}
