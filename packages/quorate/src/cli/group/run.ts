/** `quorate group list` and `quorate group show`. The host that they connect to asks the others. */
import { RaftError } from "@quorate/raft";
import type { Inspection, ListedGroup } from "@quorate/raft/internal";
import { CallError } from "../../client/index.js";
import { describeCallFailure } from "../calls/call-failure.js";
import { NodeClient } from "../calls/node-client.js";
import { CommandFailure, type ExitCode, usage } from "../failure.js";
import { GRACE_MS } from "../member/node-requests.js";
import { failureOf } from "../member/retire.js";
import { printableJson } from "../output/table.js";
import { shown } from "../parsing/values.js";
import type { GroupSettings } from "./commands.js";
import { renderGroup, renderGroups } from "./view.js";

export async function groupCommand(settings: GroupSettings, print: (line: string) => void): Promise<ExitCode> {
  const { directory, name, timeoutMs, json } = settings;
  const unreachable = (error: unknown): never => {
    throw new CommandFailure(`${directory}: ${describeCallFailure(error)}`);
  };
  const host = await NodeClient.find(settings, "http").catch(unreachable);
  if (host === null) throw usage(`${directory} is a running store, which has no groups: pass a host's directory with --data`);
  const request = name === null ? ({ method: "listGroups" } as const) : ({ method: "showGroup", args: [name] } as const);
  const result = await host.call({ ...request, options: { timeoutMs } }, timeoutMs + GRACE_MS).catch((error: unknown) => {
    if (error instanceof RaftError && error.reason === "groupNotFound")
      throw new CommandFailure(
        `there is no group ${shown(name ?? "")}: see quorate group list, and write an object's name as KIND/NAME`,
      );
    throw error instanceof CallError ? unreachable(error) : failureOf(error, directory);
  });
  if (json) print(printableJson(name === null ? { groups: result } : (result as Inspection)));
  else for (const line of name === null ? renderGroups(result as ListedGroup[]) : renderGroup(result as Inspection)) print(line);
  return 0;
}
