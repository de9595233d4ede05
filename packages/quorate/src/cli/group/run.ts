/** `quorate group list` and `quorate group show`. The host that they connect to asks the others. */
import { RaftError } from "@quorate/raft/internal";
import { describeCallFailure, failureOf } from "../calls/call-failure.js";
import { findNode, type NodeClient } from "../calls/node-client.js";
import { CommandFailure, type ExitCode, usage } from "../failure.js";
import { printableJson } from "../output/table.js";
import { shown } from "../parsing/values.js";
import type { GroupSettings } from "./commands.js";
import { pagesOf } from "./pages.js";
import { GroupTable, renderGroup, renderStuck } from "./view.js";

/** Resolves when the output can accept more. */
type Write = (text: string) => Promise<void>;

export async function groupCommand(settings: GroupSettings, write: Write): Promise<ExitCode> {
  const { directory, view, name, timeoutMs, json } = settings;
  const host = await findNode(settings);
  if (host === null) throw usage(`${directory} is a running store, which has no groups: pass a host's directory with --data`);
  const fail = (error: unknown): never => {
    if (error instanceof RaftError && error.reason === "groupNotFound")
      throw new CommandFailure(
        `there is no group or object ${shown(name)}: see quorate group list${name.includes("/") ? "" : ", and write an object's name as KIND/NAME"}`,
      );
    throw failureOf(error, directory, "");
  };
  if (view === "show") {
    const group = await host.run({ method: "showGroup", args: [name], options: { timeoutMs } }).catch(fail);
    await write(textOf(json ? [printableJson(group)] : renderGroup(group)));
  } else if (view === "stuck") {
    const all = await host.run({ method: "listStuck", options: { timeoutMs } }).catch(fail);
    const survey = { ...all, stuck: all.stuck.filter((item) => item.name.startsWith(name)) };
    await write(textOf(json ? [printableJson(survey)] : renderStuck(survey)));
  } else await list(host, settings, write, fail);
  return 0;
}

/** Writes each page before it asks for the next, so a slow reader does not make the output pile up. */
async function list(host: NodeClient, settings: GroupSettings, write: Write, fail: (error: unknown) => never): Promise<void> {
  const { name: prefix, timeoutMs, json } = settings;
  const groups = await host.run({ method: "listGroups", options: { timeoutMs } }).catch(fail);
  const failures: string[] = [];
  const pages = pagesOf(groups, prefix, (kind, page) =>
    host.run({ method: "listObjects", args: [kind], options: { ...page, timeoutMs } }).catch((error: unknown) => {
      // One unavailable shard must not hide the other kinds and groups.
      failures.push(
        `could not list all objects of the kind ${shown(kind)}: ${error instanceof RaftError ? error.message : describeCallFailure(error)}`,
      );
      return { objects: [], next: null };
    }),
  );
  const table = new GroupTable();
  let isEmpty = true;
  if (json) await write('{"groups":[');
  for await (const page of pages) {
    await write(json ? `${isEmpty ? "" : ","}${printableJson(page).slice(1, -1)}` : textOf(table.render(page)));
    isEmpty = false;
  }
  if (json) await write("]}\n");
  if (failures.length > 0) throw new CommandFailure(failures.join("; "));
  if (isEmpty && !json) await write(prefix === "" ? "the cluster has no groups\n" : "no name starts with this prefix\n");
}

function textOf(lines: readonly string[]): string {
  return `${lines.join("\n")}\n`;
}
