/**
 * The commands and options of `quorate`. The actions are passed in, so that parsing can be tested without running anything. Every
 * failure ends here as one sentence on standard error and an exit code.
 */
import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { getHeapStatistics } from "node:v8";
import { HISTORY_FORMATS, MODEL_NAMES } from "@quorate/raft/check";
import { Command, CommanderError } from "commander";
import { type CheckArgs, type CheckSettings, checkSettings } from "./check/settings.js";
import { addConnection, type ConnectionArgs, connectionOf } from "./connection.js";
import { type DevArgs, type DevPlan, devPlan } from "./dev-plan.js";
import { describeFailure, type ExitCode } from "./failure.js";
import { addHelpCommands } from "./help-command.js";
import { notes } from "./help-notes.js";
import { addHold } from "./hold/commands.js";
import type { HoldSettings } from "./hold/settings.js";
import { addKv } from "./kv/commands.js";
import type { KvSettings } from "./kv/settings.js";
import {
  type AddArgs,
  addChange,
  type MemberArgs,
  type MemberSettings,
  memberSettings,
  namesChange,
  type ReplaceArgs,
  replaceChange,
} from "./member/settings.js";
import { addOffline, type OfflineCommand } from "./offline/commands.js";
import { type ServeArgs, type ServeSettings, serveSettings } from "./serve-options.js";
import { addServeTls } from "./serve-tls.js";
import type { SimulateArgs, SimulateSettings } from "./simulate/settings.js";
import type { StatusSettings } from "./status.js";
import { parseWhole } from "./values.js";
import { addWatch, type WatchSettings } from "./watch/commands.js";

export interface Actions {
  readonly serve: (settings: ServeSettings, jsonStatus: boolean) => Promise<ExitCode>;
  readonly dev: (plan: DevPlan) => Promise<ExitCode>;
  readonly status: (settings: StatusSettings) => Promise<ExitCode>;
  readonly member: (settings: MemberSettings) => Promise<ExitCode>;
  /** Commands for keys and values. */
  readonly kv: (settings: KvSettings) => Promise<ExitCode>;
  readonly watch: (settings: WatchSettings) => Promise<ExitCode>;
  /** Runs a command under a lock, or as the leader. */
  readonly hold: (settings: HoldSettings) => Promise<ExitCode>;
  readonly simulate: (settings: SimulateSettings) => Promise<ExitCode>;
  readonly check: (settings: CheckSettings) => Promise<ExitCode>;
  /** Commands for the directories of stopped nodes. */
  readonly offline: (command: OfflineCommand) => Promise<ExitCode>;
}

export interface Output {
  readonly out: (text: string) => void;
  readonly error: (text: string) => void;
}

const EXAMPLES = `
Examples:
  quorate dev                          three nodes on this machine, to try out
  quorate put greeting hello           write a key; quorate get reads it
  quorate lock backups -- ./backup.sh  run a command, one at a time everywhere
  quorate status                       how the node at 127.0.0.1:2379 is
  quorate serve --name a --data ./a --client-listen 10.0.0.1:2379 \\
    --cluster a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380
                                       one node of a cluster of three machines
  quorate member add 10.0.0.4:2380     a fourth; quorate serve --join starts it
  quorate check history.edn --model cas-register
                                       whether a history is linearizable

Any etcd v3 client works with a node:
  etcdctl --endpoints=127.0.0.1:2379 put k v
`;

const SERVE_HELP = `
A cluster of one node:
  quorate serve --name a --data ./a --cluster a=127.0.0.1:2380
One of three, on a machine of its own:
  quorate serve --name a --data ./a --client-listen 10.0.0.1:2379 \\
    --cluster a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380

Exits with 0 when it was told to stop, 1 when the node failed, 2 when an option is wrong, and 3 when this node was
removed from its cluster: do not start it again, its directory can be deleted.
`;

/** Runs a command line (without the program's name) and returns the exit code. Never throws for a mistake of the user. */
export async function run(args: readonly string[], actions: Actions, output: Output): Promise<ExitCode> {
  let exitCode: ExitCode = 0;
  const program = build(actions, output, (code) => {
    exitCode = code;
  });
  try {
    await program.parseAsync(args, { from: "user" });
    return exitCode;
  } catch (error) {
    // The parser has already printed the error.
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    const failure = describeFailure(error);
    if (failure === null) throw error;
    output.error(`quorate: ${failure.message}\n`);
    return failure.exitCode;
  }
}

function build(actions: Actions, output: Output, ended: (code: ExitCode) => void): Command {
  const program = new Command("quorate")
    .description("A replicated key-value store that works with every etcd v3 client.")
    .version(version(), "-V, --version", "print the version")
    .helpOption("-h, --help", "print this help")
    .configureHelp({ minWidthToWrap: 20 })
    .addHelpText("after", notes(EXAMPLES))
    .exitOverride();
  addDev(program, actions, ended);
  addServe(program, actions, ended);
  addStatus(program, actions, ended);
  addKv(program, async (settings) => ended(await actions.kv(settings)));
  addWatch(program, async (settings) => ended(await actions.watch(settings)));
  addHold(program, async (settings) => ended(await actions.hold(settings)));
  addMember(program, actions, ended);
  addSimulate(program, actions, ended);
  addCheck(program, actions, ended);
  addOffline(program, async (command) => ended(await actions.offline(command)));
  addHelpCommands(program);
  configureTexts(program, "quorate", output);
  return program;
}

/** An error names the help of the command that was misused. Defaults are shown without quotes, as they are typed. */
function configureTexts(command: Command, path: string, output: Output): void {
  for (const option of command.options)
    if (typeof option.defaultValue === "string") option.defaultValueDescription ??= option.defaultValue;
  command.configureOutput({
    writeOut: output.out,
    writeErr: output.error,
    outputError: (text, write) => write(`${complaint(text, path)}\n`),
  });
  for (const each of command.commands) configureTexts(each, `${path} ${each.name()}`, output);
}

/** Shared by `serve` and `dev`. */
function addSpaceOptions(command: Command): void {
  command
    .option(
      "--quota-bytes <n>",
      "refuse writes when the data of a node takes more than this (default: what fits into its memory, at most 2147483648)",
    )
    .option(
      "--auto-compaction-mode <mode>",
      "keep the history of a time (periodic) or so many revisions (revision) (default: periodic)",
    )
    .option(
      "--auto-compaction-retention <n>",
      "how much history is kept: hours, a duration like 30m, or revisions; less when room runs short; 0: all, until a client compacts (default: 1h)",
    );
}

function addServe(program: Command, actions: Actions, ended: (code: ExitCode) => void): void {
  const serve = program
    .command("serve")
    .description("Run one node of a cluster, until SIGINT or SIGTERM.")
    .requiredOption("--name <name>", "this node's name: one of those in --cluster, or with --join another")
    .requiredOption(
      "--cluster <members>",
      "the founding members and where their peers reach them: a=host:port,b=host:port,… (or URLs); the same on every node",
    )
    .requiredOption("--data <directory>", "the directory for this node's data; made if missing, used by one process at a time")
    .option("--client-listen <host:port>", "where to listen for clients", "127.0.0.1:2379")
    .option("--peer-listen <host:port>", "where to listen for peers, if it differs from this node's address in --cluster")
    .option("--join", "this node is not a founder: it waits until a leader adds it (quorate member add)")
    .option("--peer-address <host:port>", "where peers reach this node, if it is not in --cluster or has moved since")
    .option(
      "--advertise-client <url>",
      "the URL at which clients reach this node (default: https:// or http://, and --client-listen)",
    )
    .option("--cluster-token <text>", "distinguishes clusters with equal names; the same on every node")
    .option(
      "--leases",
      "leaders may answer reads from a lease; decided when the cluster is founded, the same on every node, as --election-ms then is",
    )
    .option("--priority <n>", "a leader that stops hands over to the highest priority; 0: only if there is no other (default: 1)")
    .option("--heartbeat-ms <n>", "how often a leader sends heartbeats (default: 100)")
    .option(
      "--election-ms <n>",
      "how long a node hears nothing before it campaigns, at least twice --heartbeat-ms (default: 1000)",
    )
    .option("--snapshot-entries <n>", "take a snapshot after so many entries (default: 100000)")
    .option("--snapshot-bytes <n>", "or after so many bytes of log (default: 67108864)")
    .option("--trailing-entries <n>", "how many entries to keep behind a snapshot for slow peers (default: 10000)")
    .option(
      "--snapshot-send-bytes <n>",
      "the most bytes of snapshots to send per second, to all peers together (default: no limit)",
    )
    .option("--segment-bytes <n>", "size of a file of the log (default: 67108864)")
    .option("--memory-bytes <n>", "how much memory this node may use (default: what the process, container and machine allow)")
    .option(
      "--max-connections <n>",
      "the maximum number of client connections (default: what the limits on open files and memory allow)",
    )
    .option(
      "--watch-progress-notify-interval <duration>",
      "how often idle watches that ask for it get a progress notification (default: 10m)",
    )
    .option("--json-status", "print the state as lines of JSON, once a second and at each change; the log goes to standard error")
    .addHelpText("after", notes(SERVE_HELP))
    .action(async (args: ServeArgs) => ended(await actions.serve(serveSettings(args), args.jsonStatus === true)));
  addSpaceOptions(serve);
  addServeTls(serve);
}

function addDev(program: Command, actions: Actions, ended: (code: ExitCode) => void): void {
  const dev = program
    .command("dev")
    .description("Run a cluster on this machine, one process per node, and watch it.")
    .option("--nodes <n>", "how many nodes", "3")
    .option("--data <directory>", "the directory for the nodes' data, which the next run continues with", "./quorate-data")
    .option(
      "--base-client-port <port>",
      "the first node's port for clients; the others' are 20000, 30000, … higher, or above 15535 10, 20, …",
      "2379",
    )
    .option("--base-peer-port <port>", "the first node's port for peers; the others' as for clients", "2380")
    .option("--tls", "speak TLS, with a certificate from an authority that is made for this run; needs openssl")
    .action(async (args: DevArgs) => ended(await actions.dev(devPlan(args))));
  addSpaceOptions(dev);
}

function addStatus(program: Command, actions: Actions, ended: (code: ExitCode) => void): void {
  const status = program
    .command("status")
    .description("Show the state of nodes. Exits with 1 if one can't be reached.")
    .option("--timeout-ms <n>", "how long to wait for each", "3000")
    .option("--json", "print one line of JSON")
    .action(async (args: ConnectionArgs & { readonly timeoutMs: string; readonly json?: true }) => {
      const timeoutMs = parseWhole("--timeout-ms", args.timeoutMs, 1, 600_000);
      ended(await actions.status({ ...connectionOf(args), timeoutMs, json: args.json === true }));
    });
  addConnection(status);
}

const MEMBER_HELP = `
A new member is added by its address for peers, before or after it is started:
  quorate member add 10.0.0.4:2380
  quorate serve --name d --join --peer-address 10.0.0.4:2380 --data ./d \\
    --cluster (as on the others)
It first receives the log, and votes once it has caught up. A removed member ends by itself; its directory can be deleted.
`;

function addMember(program: Command, actions: Actions, ended: (code: ExitCode) => void): void {
  const member = program
    .command("member")
    .description("Show the members of a running cluster, and change them.")
    .helpCommand(false)
    .addHelpText("after", notes(MEMBER_HELP));
  const sub = (args: string, description: string): Command =>
    addConnection(member.command(args).description(description))
      .option("--timeout-ms <n>", `how long to try (default: ${args === "list" ? 3000 : 60_000})`)
      .option("--json", "Show the members of a running cluster, or change them.");
  const act = async (args: MemberArgs, change: Parameters<typeof memberSettings>[1]): Promise<void> =>
    ended(await actions.member(memberSettings(args, change)));
  sub("list", "Show the members, and how far their logs are.").action((args: MemberArgs) => act(args, null));
  sub("add <host:port>", "Add a voter, at the address where its peers reach it; stays until it has caught up and votes.")
    .option("--name <name>", "only a node of this name (default: whichever is there)")
    .option("--learner", "it receives the log and does not vote")
    .action((address: string, args: AddArgs) => act(args, addChange(address, args)));
  sub("remove <name...>", "Remove members, in one change.").action((names: string[], args: MemberArgs) =>
    act(args, namesChange("remove", names)),
  );
  sub("replace", "Remove members and add others in one change; the old ones leave when the new ones vote.")
    .requiredOption("--remove <names>", "who leaves: a,b,…")
    .requiredOption("--add <members>", "who comes: host:port,host:port,… or name=host:port,…")
    .action((args: ReplaceArgs) => act(args, replaceChange(args)));
  sub("promote <name...>", "Make voters of learners; stays until they have caught up.").action(
    (names: string[], args: MemberArgs) => act(args, namesChange("promote", names)),
  );
  sub("demote <name...>", "Make learners of voters.").action((names: string[], args: MemberArgs) =>
    act(args, namesChange("demote", names)),
  );
  sub("cancel", "Take back a change that still waits for its new voters; those that have started stay, as learners.").action(
    (args: MemberArgs) => act(args, { kind: "cancel" }),
  );
  sub("wait", "Wait until no change is under way.").action((args: MemberArgs) => act(args, { kind: "wait" }));
}

function addSimulate(program: Command, actions: Actions, ended: (code: ExitCode) => void): void {
  program
    .command("simulate")
    .description("Run simulated clusters of this code with faults. Exits with 1 if something is found.")
    .option("--seeds <n>", "how many runs (default: 100, or as many as fit into --minutes)")
    .option("--minutes <n>", "run for so long")
    .option("--seed <n>", "run this one seed")
    .option("--first-seed <n>", "the first seed; the others follow (default: drawn, and printed)")
    .option("--nodes <n>", "nodes of each cluster, 1 to 7 (default: drawn for each seed)")
    .option("--jobs <n>", "how many threads (default: one a core)")
    .option(
      "--workload <name>",
      "what is replicated: registers, or forgetful-registers to see what a finding looks like",
      "registers",
    )
    .option("--coverage", "show how often each rare situation occurred; with 1,000 runs and more, fail if one never did")
    .option("--out <directory>", "where a finding is written", "quorate-findings")
    .option("--replay <file>", "run the plan in this file, and describe what happens")
    .option("--json", "print the result as one line of JSON")
    .action(async (args: SimulateArgs) => {
      // Loaded when used, because the simulator is most of this program.
      const { simulateSettings } = await import("./simulate/settings.js");
      ended(await actions.simulate(simulateSettings(args, () => Date.now() % 2 ** 40, availableParallelism())));
    });
}

function addCheck(program: Command, actions: Actions, ended: (code: ExitCode) => void): void {
  program
    .command("check")
    .description(
      "Check whether a recorded history is linearizable. Exits with 0 if it is, 1 if it is not, 2 if that can't be said: " +
        "the budget ran out, or the history can't be read.",
    )
    .argument("<history>", "the file, or - for standard input")
    .requiredOption("--model <name>", `the model of the object: ${MODEL_NAMES.join(", ")}`)
    .option("--format <name>", `the format: ${HISTORY_FORMATS.join(", ")} (default: recognised)`)
    .option(
      "--initial <json>",
      "the value before the first write, as JSON (default: null; of a counter 0); of a multi-register by name",
    )
    .option("--keyed", "in edn and jepsen-log: each value is [key value] (default: guessed)")
    .option("--no-keyed", "in edn and jepsen-log: it is not")
    .option("--failed-cas <meaning>", "what fail means for a cas: not-done, or refused: it found another value", "not-done")
    .option("--max-seconds <n>", "search no longer than this", "60")
    .option("--max-memory-mb <n>", "nor with more memory than this (default: 1024, or what Node.js has room for)")
    .option("--html <file>", "write a page that explains the verdict")
    .option("--json", "print the result as one line of JSON")
    .action(async (history: string, args: CheckArgs) =>
      ended(await actions.check(checkSettings(history, args, getHeapStatistics().heap_size_limit / 2 ** 20))),
    );
}

/** Rewrites the parser's message as one sentence: "error: unknown option '--x'\n(Did you mean --y?)". */
function complaint(text: string, path: string): string {
  const sentence = text
    .trim()
    .replace(/^error: /, "")
    .replace(/\. Expected/, ", expected")
    .replace(/\.$/, "")
    .replaceAll(/\s*\n\s*/g, " ")
    .replace(/\(Did you mean (.*)\?\)$/, "(did you mean $1?)");
  return `quorate: ${sentence}; see ${path} --help`;
}

function version(): string {
  const manifest: unknown = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8"));
  return typeof manifest === "object" && manifest !== null && "version" in manifest ? String(manifest.version) : "unknown";
}
