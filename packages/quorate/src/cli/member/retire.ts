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
  const progress = new Progress(name, directory, json ? { print: () => {}, redraw: null } : output);
  try {
    await host.run({ method: cancels ? "cancelRetirement" : "retire", args: [name], options: { timeoutMs } }, ({ item }) =>
      progress.show(item as RetirementProgress),
    );
  } catch (error) {
    throw failureOf(error, directory);
  } finally {
    progress.end();
  }
  const summary = cancels
    ? `${name} is not retiring, and will hold its share of the groups`
    : `${name} has been retired: it holds no groups, and is no longer a host`;
  output.print(json ? printableJson({ name, retired: !cancels }) : summary);
  return 0;
}

class Progress {
  readonly #name: string;
  readonly #directory: string | undefined;
  readonly #output: Output;
  /** Null until the first progress has arrived. */
  #remaining: number | null = null;
  #stuck: readonly string[] = [];

  constructor(name: string, directory: string | undefined, output: Output) {
    this.#directory = directory;
    this.#name = name;
    this.#output = output;
  }

  show({ remaining, stuckGroups }: RetirementProgress): void {
    const { print, redraw } = this.#output;
    const name = this.#name;
    const stuck = stuckGroupLines(stuckGroups, this.#directory);
    redraw?.("");
    if (this.#remaining === null)
      print(
        `${name} is retiring. The retirement continues if you interrupt this command. To cancel it, run ${commandLine(`member retire ${shellWord(name)} --cancel`, this.#directory)}`,
      );
    for (const line of stuck) if (!this.#stuck.includes(line)) print(line);
    const line =
      remaining === 0
        ? `checking that no group lists ${name}`
        : `${remaining} ${remaining === 1 ? "group has" : "groups have"} yet to leave ${name}`;
    if (redraw !== null) redraw(line);
    else if (remaining !== this.#remaining) print(line);
    this.#remaining = remaining;
    this.#stuck = stuck;
  }

  end(): void {
    if (this.#remaining !== null) this.#output.redraw?.("");
  }
}
