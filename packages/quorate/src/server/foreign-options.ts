/**
 * Programs often pass their whole configuration, and earlier releases ignored its `auth` and `gateway` keys. A value that is not
 * meant for Quorate therefore gets a warning instead of an error. The warning omits the value, which may contain credentials.
 */
import type { ServerOptions } from "./options.js";

/** Returns a warning if the option must be ignored. Any other value is validated as usual. */
export function foreignOption(name: string, value: unknown): string | null {
  if (value === undefined) return null;
  if (name === "auth" && !isOwnAuth(value))
    return "auth is ignored: it must be an object with tokenTtlMs, bcryptCost, certificateUsers, or jwt and its key files";
  if (name === "gateway" && typeof value !== "boolean" && !isObject(value))
    return "gateway is ignored: it must be true, false, or an object with the arrays allowedOrigins and allowedHosts";
  return null;
}

export function withoutForeignOptions(options: ServerOptions, warn: (message: string) => void): ServerOptions {
  if (!isObject(options)) return options;
  const kept = { ...options };
  for (const name of ["auth", "gateway"] as const) {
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

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
