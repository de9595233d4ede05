/** `quorate group rebuild`: has one replica deleted, and copied again from the others. The host that it connects to does the work. */
import type { ExitCode } from "../failure.js";
import { printableJson } from "../output/table.js";
import { GRACE_MS } from "./node-requests.js";
import { failureOf, findHost, NO_SILENCE_LIMIT } from "./retire.js";
import type { MemberSettings, Rebuild } from "./settings.js";

export async function rebuild(settings: MemberSettings, wanted: Rebuild, print: (line: string) => void): Promise<ExitCode> {
  const { group, host, timeoutMs } = wanted;
  const client = await findHost(
    settings,
    "group rebuild works only on a host with many groups: pass a host's directory with --data",
  );
  try {
    await client.call(
      { method: "rebuildReplica", args: [group, host], options: { timeoutMs } },
      timeoutMs === undefined ? NO_SILENCE_LIMIT : timeoutMs + GRACE_MS,
    );
  } catch (error) {
    throw failureOf(error, settings.directory);
  }
  print(
    settings.json === true
      ? printableJson({ group, host, rebuilt: true })
      : `the replica of ${group} on ${host} has been rebuilt`,
  );
  return 0;
}
