/** `quorate etcd`: reads etcd's flags, and starts a member unless they ask for the help or the version. */
import type { ExitCode } from "../failure.js";
import type { Environment } from "../sources/environment.js";
import { etcdVersionText } from "../version.js";
import type { GivenFlags } from "./given.js";
import { helpText } from "./help.js";
import { readFlags } from "./sources.js";

export interface EtcdCommand {
  readonly args: readonly string[];
  readonly environment: Environment;
  readonly out: (text: string) => void;
  readonly start: (given: GivenFlags) => Promise<ExitCode>;
}

export async function etcdCommand({ args, environment, out, start }: EtcdCommand): Promise<ExitCode> {
  const given = await readFlags(args, environment);
  if (typeof given === "object") return await start(given);
  out(given === "help" ? helpText() : etcdVersionText());
  return 0;
}
