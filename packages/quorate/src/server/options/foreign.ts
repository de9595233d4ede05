/**
 * Programs often pass their whole configuration, and earlier releases ignored the keys that have since become options. A value
 * that is not meant for Quorate therefore gets a warning instead of an error. The warning omits the value, which may contain
 * credentials.
 */
import { ROWS, type ServerOptions } from "./table.js";
import { isObject } from "./types.js";

/** Returns a warning if the option must be ignored. Any other value is validated as usual. */
export function foreignOption(name: string, value: unknown): string | null {
  if (value === undefined) return null;
  if (name === "auth" && !isOwnAuth(value))
    return "auth is ignored: it must be an object with tokenTtlMs, bcryptCost, certificateUsers, or jwt and its key files";
  if (name === "gateway" && !isObject(value)) return warningIfInvalid(name, value);
  return ROWS[name]?.lenient === true ? warningIfInvalid(name, value) : null;
}

export function warningIfInvalid(name: string, value: unknown): string | null {
  try {
    ROWS[name]?.check?.(name, value);
    return null;
  } catch {
    return `${name} is ignored: it must be ${ROWS[name]?.values}`;
  }
}

export function withoutForeignOptions(options: ServerOptions, warn: (message: string) => void): ServerOptions {
  if (!isObject(options)) return options;
  const kept = { ...options };
  for (const name of Object.keys(ROWS) as (keyof ServerOptions)[]) {
    const warning = foreignOption(name, options[name]);
    if (warning === null) continue;
    warn(warning);
    delete kept[name];
  }
  return kept;
}

function isOwnAuth(auth: unknown): boolean {
  if (!isObject(auth)) return false;
  const hasAny = (value: unknown, ...names: string[]): boolean => isObject(value) && names.some((name) => name in value);
  return (
    Object.values(auth).every((value) => value === undefined) ||
    hasAny(auth, "tokenTtlMs", "bcryptCost", "certificateUsers") ||
    hasAny(Reflect.get(auth, "jwt"), "privateKeyFile", "publicKeyFile")
  );
}
