/** `quorate etcd`: reads etcd's flags, and loads the server only if they ask for one. */
import type { ExitCode } from "../failure.js";
import type { Environment } from "../sources/environment.js";
import { helpText, versionText } from "./help.js";
import type { EtcdHost } from "./run.js";
import { readFlags } from "./sources.js";

export interface EtcdCommand {
  readonly args: readonly string[];
  readonly environment: Environment;
  readonly version: string;
}

export async function etcdCommand({ args, environment, version }: EtcdCommand, host: EtcdHost): Promise<ExitCode> {
  const given = await readFlags(args, environment);
  if (typeof given === "object") return await (await import("./run.js")).runEtcd(given, environment, host);
  host.out((given === "help" ? helpText() : versionText(version)).trimEnd());
  return 0;
}
