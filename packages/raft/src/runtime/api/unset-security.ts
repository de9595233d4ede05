/**
 * A security option that is present but has no value usually comes from an unset variable, and must not turn protection off. It
 * counts as absent only if the member has no such port, or if the port is on loopback and has no other security option.
 */
import { isRecord } from "../../core/option-names.js";
import type { RaftError } from "./errors.js";
import { invalidOption } from "./given-options.js";

/** The fields that only relax a check, so that an undefined one is the stricter choice. */
const RELAXING = ["optional", "allowsUnfitCertificate", "keepsConnections"];

/** The fields of TLS options and of their policy. */
const TLS_FIELDS = [
  "certFile",
  "keyFile",
  "trustedCaFile",
  "policy",
  "minVersion",
  "maxVersion",
  "ciphers",
  "judge",
  ...RELAXING,
];

/** Returns TLS options as a plain object. A spread or a message to a thread would drop the getters of a configuration class. */
export function withOwnFields(tls: unknown): unknown {
  if (!isRecord(tls)) return tls;
  const fields = [...Object.keys(tls), ...TLS_FIELDS.filter((field) => field in tls)];
  return Object.fromEntries(fields.map((field) => [field, field === "policy" ? withOwnFields(tls[field]) : tls[field]]));
}

/** Whether the option is present, but undefined. */
export function isUnset(options: object, option: string): boolean {
  return option in options && Reflect.get(options, option) === undefined;
}

export function unsetOption(option: string): RaftError {
  const problem =
    "is present but has no value (is a variable unset or empty?), which would weaken security: set it, or remove it";
  return invalidOption(option, undefined, problem, "missingOption");
}

/** Throws if TLS options, or their policy, have an undefined field. `option` is their path. */
export function refuseUnsetFields(option: string, tls: unknown): void {
  if (!isRecord(tls)) return;
  const unset = [...Object.keys(tls), ...TLS_FIELDS].find((field) => isUnset(tls, field) && !RELAXING.includes(field));
  if (unset !== undefined) throw unsetOption(`${option}.${unset}`);
  refuseUnsetFields(`${option}.policy`, tls["policy"]);
}
