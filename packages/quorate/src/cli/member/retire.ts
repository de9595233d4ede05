/**
 * `quorate member retire`: moves all groups off a host, and removes it. The cluster does the work, and the command only follows it, so
 * it can be interrupted, and repeated through any host.
 */
import { RaftError, type RetirementProgress } from "@quorate/raft";
import { CallError } from "../../client/index.js";
import { describeCallFailure } from "../calls/call-failure.js";
import { noEndpoint } from "../calls/channels.js";
import { NodeClient } from "../calls/node-client.js";
import { CommandFailure, type ExitCode, usage } from "../failure.js";
import { commandLine, shellWord, withCommands } from "../output/advice.js";
import { printableJson } from "../output/table.js";
import { stuckGroupLines } from "../status/placement-view.js";
import { GRACE_MS } from "./node-requests.js";
import type { MemberSettings, Retirement } from "./settings.js";

type Output = { readonly print: (line: string) => void; readonly redraw: ((line: string) => void) | null };

/** A call without a timeout waits for as long as the groups need. */
export const NO_SILENCE_LIMIT = 0;

export async function retire(settings: MemberSettings, retirement: Retirement, output: Output): Promise<ExitCode> {
  const { name, cancels, timeoutMs } = retirement;
  const { json = false, directory } = settings;
  const host = await findHost(
    settings,
    "member retire works only on a host with many groups: pass a host's directory with --data, or use quorate member remove",
  );
  const progress = new Progress(name, directory, json ? { print: () => {}, redraw: null } : output);
  try {
    await host.call(
      { method: cancels ? "cancelRetirement" : "retire", args: [name], options: { timeoutMs } },
      timeoutMs === undefined ? NO_SILENCE_LIMIT : timeoutMs + GRACE_MS,
      ({ item }) => progress.show(item as RetirementProgress),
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

/** `misuse` is the error for a member without a local socket. */
export async function findHost(settings: MemberSettings, misuse: string): Promise<NodeClient> {
  const host = await NodeClient.find(settings, "http").catch((error: unknown) => {
    throw noEndpoint(settings, `${settings.directory}: ${describeCallFailure(error)}`);
  });
  if (host === null) throw usage(misuse);
  return host;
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

export function failureOf(error: unknown, directory: string | undefined): unknown {
  if (error instanceof RaftError) return new CommandFailure(withCommands(error.message, directory));
  if (!(error instanceof CallError)) return error;
  return new CommandFailure(
    `${directory}: ${describeCallFailure(error)}. The cluster may have received the request: repeat the command through any host`,
  );
}
