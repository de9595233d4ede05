/** Parses the options of `quorate lock` and `quorate lead`. */
import { type Connection, type ConnectionArgs, connectionOf } from "../../calls/connection.js";
import { usage } from "../../failure.js";
import { parseWhole } from "../../parsing/values.js";

export interface HoldArgs extends ConnectionArgs {
  readonly ttl: string;
  readonly timeoutMs?: string;
  readonly try?: true;
  readonly waitChildren: boolean;
}

export interface HoldSettings extends Connection {
  /** `lock`: the command runs once. `lead`: it runs again whenever this process becomes the leader again. */
  readonly kind: "lock" | "lead";
  readonly name: string;
  /** The program, and its arguments. */
  readonly command: readonly [string, ...string[]];
  readonly ttlMs: number;
  /** How long to wait for the lock, or null for no limit. */
  readonly timeoutMs: number | null;
  /** Whether the lock is held until the command's descendants have exited too. */
  readonly waitsForChildren: boolean;
}

export function holdSettings(
  kind: HoldSettings["kind"],
  name: string,
  [program, ...args]: readonly string[],
  { ttl, timeoutMs, try: isTry, waitChildren, ...connection }: HoldArgs,
): HoldSettings {
  if (name === "") throw usage("the name is empty: specify the name of the lock or election");
  if (program === undefined) throw usage(`there is no command to run: quorate ${kind} ${name} -- COMMAND`);
  if (isTry && timeoutMs !== undefined)
    throw usage("--try does not wait, so it cannot be combined with --timeout-ms: remove one of them");
  const defaultTimeoutMs = isTry ? 0 : null;
  return {
    kind,
    name,
    command: [program, ...args],
    ...connectionOf(connection),
    ttlMs: 1000 * parseWhole("--ttl", ttl, 2, 86_400),
    timeoutMs: timeoutMs === undefined ? defaultTimeoutMs : parseWhole("--timeout-ms", timeoutMs, 1),
    waitsForChildren: waitChildren,
  };
}
