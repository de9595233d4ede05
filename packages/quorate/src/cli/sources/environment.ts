/** Reads the options of a command from `QUORATE_*` environment variables. */
import { nearestName } from "@quorate/raft/internal";
import { type Given, type Setting, variableOf } from "./layer.js";

export type Environment = Readonly<Record<string, string | undefined>>;

const PREFIX = "QUORATE_";
/** Variables of the client commands, and those that `quorate lock` passes to its command. */
const OF_OTHER_COMMANDS = /^QUORATE_(ENDPOINTS|USER|PASSWORD|PASSWORD_FILE|TOKEN|JOB_.*)$/;
/** Kubernetes injects variables such as QUORATE_SERVICE_HOST and QUORATE_PEERS_PORT for services named quorate or quorate-…. */
const SERVICE_LINK = /_(SERVICE_HOST|SERVICE_PORT(_.+)?|PORT_\d+_(TCP|UDP|SCTP)(_.+)?)$/;
const SERVICE_URL = /^(tcp|udp|sctp):\/\//;

/** Returns the values of the known variables, and the names of the unknown ones. */
export function fromEnvironment(
  settings: ReadonlyMap<string, Setting>,
  environment: Environment,
): { readonly given: readonly Given[]; readonly unknown: readonly string[] } {
  const given: Given[] = [];
  const unknown: string[] = [];
  for (const [variable, value] of Object.entries(environment)) {
    if (value === undefined || !variable.startsWith(PREFIX) || isForOthers(variable, value)) continue;
    const [, setting] = [...settings].find(([name]) => variableOf(name) === variable) ?? [];
    if (setting === undefined) unknown.push(variable);
    // A Windows .env file leaves a carriage return at the end of each value.
    else given.push({ ...setting, text: value.trim(), origin: variable });
  }
  return { given, unknown };
}

/** Returns the option that an unknown variable was probably meant to set. */
export function meantBy(variable: string, names: readonly string[], typosPerLetter?: number): string | undefined {
  return nearestName(variable.slice(PREFIX.length), names, typosPerLetter);
}

function isForOthers(variable: string, value: string): boolean {
  return (
    OF_OTHER_COMMANDS.test(variable) || SERVICE_LINK.test(variable) || (variable.endsWith("_PORT") && SERVICE_URL.test(value))
  );
}

/** Returns the environment for a `serve` process that must be configured only by its command line. */
export function withoutOptions(environment: Environment): Environment {
  return Object.fromEntries(Object.entries(environment).filter(([variable]) => !variable.startsWith(PREFIX)));
}
