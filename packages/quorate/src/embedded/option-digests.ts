/** Compares the options of two calls of `openStore`, which may be in different processes or use different copies of the package. */
import { createHash } from "node:crypto";

/** By option. They are digests because an option may contain a secret. */
export type OptionDigests = Readonly<Record<string, string>>;

export function digestsOf(options: object): OptionDigests {
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  return Object.fromEntries(given.map(([name, value]) => [name, digestOf(value)]));
}

/** The names of the options that differ, as text for a message, or null if all are the same. */
export function describeDifference(first: OptionDigests, second: OptionDigests): string | null {
  const names = Object.keys({ ...first, ...second }).filter((name) => first[name] !== second[name]);
  return names.length === 0 ? null : names.join(" and ");
}

function digestOf(value: unknown): string {
  try {
    return createHash("sha256")
      .update(JSON.stringify([value], canonical))
      .digest("base64");
  } catch {
    // An option such as `peerTls` may be part of a cyclic configuration object, which must not keep the store from opening.
    return "not comparable";
  }
}

function canonical(_key: string, value: unknown): unknown {
  // Each reload creates new functions, and each bundle has its own text for them.
  if (typeof value === "function") return "a function";
  if (typeof value === "bigint") return String(value);
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}
