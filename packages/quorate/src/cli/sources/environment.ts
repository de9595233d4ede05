/** Reads the options of a command from `QUORATE_*` environment variables. */
import { nearestName } from "@quorate/raft/internal";
import { type Given, isUnset, type Setting, variableOf } from "./layer.js";

export type Environment = Readonly<Record<string, string | undefined>>;

const PREFIX = "QUORATE_";
/** Variables of the client commands, and those that `quorate lock` passes to its command. */
const OF_OTHER_COMMANDS = /^QUORATE_(ENDPOINTS|USER|PASSWORD|PASSWORD_FILE|TOKEN|JOB_.*)$/;
/** Kubernetes injects variables such as QUORATE_SERVICE_HOST and QUORATE_PEERS_PORT for services named quorate or quorate-…. */
const SERVICE_LINK = /_(SERVICE_HOST|SERVICE_PORT(_.+)?|PORT_\d+_(TCP|UDP|SCTP)(_.+)?)$/;
const SERVICE_URL = /^(tcp|udp|sctp):\/\//;

/** An unknown variable is only a warning, because scripts and other releases share the environment and its prefix. */
export function fromEnvironment(
  settings: ReadonlyMap<string, Setting>,
  environment: Environment,
  warn: (message: string) => void,
): readonly Given[] {
  const names = [...settings.keys()];
  const given: Given[] = [];
  for (const [variable, value = ""] of Object.entries(environment)) {
    if (!variable.startsWith(PREFIX) || isForOthers(variable, value)) continue;
    const name = names.find((each) => variableOf(each) === variable);
    const setting = settings.get(name ?? "");
    // A Windows .env file leaves a carriage return at the end of each value.
    const text = value.trim();
    if (setting === undefined) {
      const meant = nearestName(variable.slice(PREFIX.length), names);
      warn(
        `${variable} is ignored, because it matches no option${meant === undefined ? "" : `: did you mean ${variableOf(meant)}?`}`,
      );
    } else if (!isUnset(name, text)) {
      given.push({ ...setting, text, origin: variable });
    }
  }
  return given;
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
