import { etcdSettings } from "../../../src/cli/etcd/settings.js";
import { readFlags } from "../../../src/cli/etcd/sources.js";

/** The settings for a command line of `quorate etcd`. A string is split at spaces. */
export async function settingsOf(line: string | readonly string[], environment: Record<string, string> = {}) {
  const given = await readFlags(typeof line === "string" ? (line.match(/\S+/g) ?? []) : line, environment);
  if (typeof given === "string") throw new Error(`the flags ask for the ${given}`);
  return { ...etcdSettings(given), given };
}
