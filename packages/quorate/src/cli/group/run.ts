/** `quorate group list` and `quorate group show`. The host that they connect to asks the others. */
import { RaftError } from "@quorate/raft";
import { failureOf } from "../calls/call-failure.js";
import { findNode } from "../calls/node-client.js";
import { CommandFailure, type ExitCode, usage } from "../failure.js";
import { printableJson } from "../output/table.js";
import { shown } from "../parsing/values.js";
import type { GroupSettings } from "./commands.js";
import { renderGroup, renderGroups } from "./view.js";

export async function groupCommand(settings: GroupSettings, print: (line: string) => void): Promise<ExitCode> {
  const { directory, name, timeoutMs, json } = settings;
  const host = await findNode(settings);
  if (host === null) throw usage(`${directory} is a running store, which has no groups: pass a host's directory with --data`);
  const fail = (error: unknown): never => {
    if (error instanceof RaftError && error.reason === "groupNotFound")
      throw new CommandFailure(
        `there is no group ${shown(name ?? "")}: see quorate group list, and write an object's name as KIND/NAME`,
      );
    throw failureOf(error, directory, "");
  };
  if (name === null) {
    const groups = await host.run({ method: "listGroups", options: { timeoutMs } }).catch(fail);
    for (const line of json ? [printableJson({ groups })] : renderGroups(groups)) print(line);
  } else {
    const group = await host.run({ method: "showGroup", args: [name], options: { timeoutMs } }).catch(fail);
    for (const line of json ? [printableJson(group)] : renderGroup(group)) print(line);
  }
  return 0;
}
