/** `quorate group rebuild`: has one replica deleted, and copied again from the others. The host that it connects to does the work. */
import { failureOf } from "../calls/call-failure.js";
import { findNode } from "../calls/node-client.js";
import { type ExitCode, usage } from "../failure.js";
import { printableJson } from "../output/table.js";
import type { MemberSettings, Rebuild } from "./settings.js";

export async function rebuild(settings: MemberSettings, wanted: Rebuild, print: (line: string) => void): Promise<ExitCode> {
  const { group, host, timeoutMs } = wanted;
  const client = await findNode(settings);
  if (client === null) throw usage("group rebuild works only on a host with many groups: pass a host's directory with --data");
  try {
    await client.run({ method: "rebuildReplica", args: [group, host], options: { timeoutMs } });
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
