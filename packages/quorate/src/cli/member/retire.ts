/**
 * `quorate member retire`: moves all groups off a host, and removes it. The cluster does the work, and the command only follows it, so
 * it can be interrupted, and repeated through any host.
 */
import type { RetirementProgress } from "@quorate/raft";
import { failureOf } from "../calls/call-failure.js";
import { findNode } from "../calls/node-client.js";
import { type ExitCode, usage } from "../failure.js";
import { commandLine, shellWord } from "../output/advice.js";
import { printableJson } from "../output/table.js";
import { stuckGroupLines } from "../status/placement-view.js";
import type { MemberSettings, Retirement } from "./settings.js";
import type { Output } from "./view.js";

export async function retire(settings: MemberSettings, retirement: Retirement, output: Output): Promise<ExitCode> {
  const { name, cancels, timeoutMs } = retirement;
  const { json = false, directory } = settings;
  const host = await findNode(settings);
  if (host === null)
    throw usage(
      "member retire works only on a host with many groups: pass a host's directory with --data, or use quorate member remove",
    );
  const { print, redraw }: Output = json ? { print: () => {}, redraw: null } : output;
  let shown: { readonly remaining: number; readonly stuck: readonly string[] } | undefined;
  const show = ({ remaining, stuckGroups }: RetirementProgress): void => {
    const stuck = stuckGroupLines(stuckGroups, directory);
    redraw?.("");
    if (shown === undefined)
      print(
        `${name} is retiring. The retirement continues if you interrupt this command. To cancel it, run ${commandLine(`member retire ${shellWord(name)} --cancel`, directory)}`,
      );
    for (const line of stuck) if (shown?.stuck.includes(line) !== true) print(line);
    const line =
      remaining === 0
        ? `checking that no group lists ${name}`
        : `${remaining} ${remaining === 1 ? "group has" : "groups have"} yet to leave ${name}`;
    if (redraw !== null) redraw(line);
    else if (remaining !== shown?.remaining) print(line);
    shown = { remaining, stuck };
  };
  try {
    await host.run({ method: cancels ? "cancelRetirement" : "retire", args: [name], options: { timeoutMs } }, ({ item }) =>
      show(item as RetirementProgress),
    );
  } catch (error) {
    throw failureOf(error, directory);
  } finally {
    if (shown !== undefined) redraw?.("");
  }
  const summary = cancels
    ? `${name} is not retiring, and will hold its share of the groups`
    : `${name} has been retired: it holds no groups, and is no longer a host`;
  output.print(json ? printableJson({ name, retired: !cancels }) : summary);
  return 0;
}
