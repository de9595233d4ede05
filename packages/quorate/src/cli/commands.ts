/** Defines the commands of `quorate` and their options, apart from `serve` (program.ts). */
import { availableParallelism } from "node:os";
import { getHeapStatistics } from "node:v8";
import { HISTORY_FORMATS, MODEL_NAMES } from "@quorate/raft/check";
import type { Command } from "commander";
import { addAuth, addResetPassword } from "./auth/commands.js";
import { addConnection, type CallArgs, connectionOf } from "./calls/connection.js";
import { type CheckArgs, checkSettings } from "./check/settings.js";
import { addConsole } from "./console/commands.js";
import type { DevArgs } from "./dev/plan.js";
import type { ExitCode } from "./failure.js";
import { addGroupViews } from "./group/commands.js";
import { addJobs } from "./jobs/commands.js";
import { addKv } from "./kv/commands.js";
import { addLocks } from "./locks/commands.js";
import { addHold } from "./locks/hold/commands.js";
import {
  type AddArgs,
  addChange,
  type MemberArgs,
  memberSettings,
  namesChange,
  type ReplaceArgs,
  type RetireArgs,
  rebuildSettings,
  replaceChange,
  retireSettings,
} from "./member/settings.js";
import { addGroupRestore, addOffline } from "./offline/commands.js";
import { addFlags, FLAGS } from "./parsing/flags.js";
import { notes } from "./parsing/help-notes.js";
import { parseWhole } from "./parsing/values.js";
import { addPlayground } from "./playground/commands.js";
import type { Actions } from "./program.js";
import { addPurge } from "./purge/command.js";
import { addCompactionFlags } from "./serve/compaction-options.js";
import type { SimulateArgs } from "./simulate/settings.js";
import { addWatch } from "./watch/commands.js";

/** Adds the commands in the order in which the help lists them. */
export function addCommands(program: Command, addServe: () => void, actions: Actions, ended: (code: ExitCode) => void): void {
  program.commandsGroup("Run a cluster:");
  addDev(program, actions, ended);
  addServe();
  program.command("etcd").description("Run one node with etcd's flags, variables or config file.");
  program.commandsGroup("Operate a cluster:");
  addStatus(program, actions, ended);
  addMember(program, actions, ended);
  addGroup(program, actions, ended);
  addPurge(program, async (settings) => ended(await actions.purge(settings)));
  addConsole(program, async (settings) => ended(await actions.console(settings)));
  program.commandsGroup("Back up, recover and migrate:");
  addOffline(program, async (command) => ended(await actions.offline(command)));
  program.commandsGroup("Use the key-value store:");
  addKv(program, async (settings) => ended(await actions.kv(settings)));
  addWatch(program, async (settings) => ended(await actions.watch(settings)));
  program.commandsGroup("Use locks and jobs:");
  addHold(program, async (settings) => ended(await actions.hold(settings)));
  addJobs(program, async (settings) => ended(await actions.jobs(settings)));
  addLocks(program, async (settings) => ended(await actions.locks(settings)));
  program.commandsGroup("Control access:");
  addAuth(program, async (settings) => ended(await actions.auth(settings)));
  addResetPassword(program, async (settings) => ended(await actions.resetPassword(settings)));
  program.commandsGroup("Learn and test Raft:");
  addPlayground(program, async (settings) => ended(await actions.playground(settings)));
  addSimulate(program, actions, ended);
  addCheck(program, actions, ended);
  // The help command is added last.
  program.commandsGroup("Get help:");
}

function addDev(program: Command, actions: Actions, ended: (code: ExitCode) => void): void {
  const dev = program
    .command("dev")
    .description("Run a local cluster with one process per node, and show its status.")
    .option("--nodes <n>", "the number of nodes", "3")
    .option("--data <directory>", "the directory for the nodes' data, which is kept for the next run", "./quorate-data")
    .option(
      "--base-client-port <port>",
      "the first node's client port; the other nodes add 20000, 30000, … to it, or 10, 20, … if it is above 15535",
      "2379",
    )
    .option(
      "--base-peer-port <port>",
      "the first node's peer port; the other nodes use the same offsets as for client ports",
      "2380",
    )
    .option("--tls", "enable TLS with a CA and a certificate generated for this run")
    .action(async (args: DevArgs) => {
      // It imports zod, which would take several megabytes in every `quorate serve`.
      const { devPlan } = await import("./dev/plan.js");
      ended(await actions.dev(devPlan(args)));
    });
  addFlags(
    dev,
    FLAGS.filter(({ option }) => option === "quotaBytes"),
  );
  addCompactionFlags(dev);
}

function addStatus(program: Command, actions: Actions, ended: (code: ExitCode) => void): void {
  const status = program
    .command("status")
    .description("Show the status of each endpoint. Exits with 1 if any is unreachable.")
    .option("--timeout-ms <n>", "the timeout for each endpoint", "3000")
    .option("--group <name>", "on a host: show this group instead of a summary of all")
    .option("--json", "print one line of JSON")
    .action(async (args: CallArgs) => {
      const timeoutMs = parseWhole("--timeout-ms", args.timeoutMs, 1, 600_000);
      ended(await actions.status({ ...connectionOf(args), timeoutMs, json: args.json === true }));
    });
  addConnection(status);
}

const MEMBER_HELP = `
Add a member by its peer address, either before or after you start it:
  quorate member add 10.0.0.4:2380
  quorate serve --name d --join --peer-address 10.0.0.4:2380 --data ./d \\
    --cluster (as on the other nodes) --secret-file (likewise)
A new member starts as a learner, and becomes a voter once it has caught up. A removed member exits by itself, and you can then
move its data directory aside.

For an embedded store or your own state machine, pass the directory of a running member with --data, and open the new member with
join: true.
`;

const FORCE_ADD_OPTION = "add voters even if the only initial member runs without --join";
const FORCE_OPTION = "on a host: remove a host even if one of the groups loses its quorum";
const FORCE_GROUP_OPTION = "on a host: like --force, but give up only this group; repeat it for more";

const appended = (name: string, names: readonly string[] = []): readonly string[] => [...names, name];

function addMember(program: Command, actions: Actions, ended: (code: ExitCode) => void): void {
  const member = program
    .command("member")
    .description("List or change the members of a running cluster.")
    .helpCommand(false)
    .addHelpText("after", notes(MEMBER_HELP));
  const sub = (args: string, description: string): Command =>
    addConnection(member.command(args).description(description))
      .option("--timeout-ms <n>", `the timeout for the whole command (default: ${args === "list" ? 3000 : 60_000})`)
      .option("--group <name>", "on a host: use the members of this group instead of the hosts")
      .option("--json", "print the members as one line of JSON");
  const act = async (args: MemberArgs, change: Parameters<typeof memberSettings>[1]): Promise<void> =>
    ended(await actions.member(memberSettings(args, change)));
  sub("list", "List the members and their replication progress.").action((args: MemberArgs) => act(args, null));
  sub("add <host:port>", "Add a voter by its peer address, and wait until it has caught up and can vote.")
    .option("--name <name>", "accept only a node with this name (default: any node at that address)")
    .option("--learner", "add a learner, which receives the log but does not vote")
    .option("--force", FORCE_ADD_OPTION)
    .action((address: string, args: AddArgs) => act(args, addChange(address, args)));
  sub("remove <name...>", "Remove members in a single change.")
    .option("--force", FORCE_OPTION)
    .option("--force-group <name>", FORCE_GROUP_OPTION, appended)
    .action((names: string[], args: MemberArgs) => act(args, namesChange("remove", names)));
  sub("replace", "Replace members in a single change. The old members are removed when the new ones become voters.")
    .requiredOption("--remove <names>", "the members to remove: a,b,…")
    .option("--add <members>", "the members to add: host:port,host:port,… or name=host:port,… (required without --all-groups)")
    .option(
      "--all-groups",
      "on a host: replace one host in every local group, with --add or else the host with the fewest replicas; the timeout applies to each group",
    )
    .option("--force", `${FORCE_ADD_OPTION}; ${FORCE_OPTION}`)
    .option("--force-group <name>", FORCE_GROUP_OPTION, appended)
    .action((args: ReplaceArgs) => act(args, replaceChange(args)));
  addConnection(member.command("retire <name>"))
    .description("On a host with placement: move all groups off a host, alive or dead, and then remove it.")
    .option("--cancel", "withdraw the retirement, so that the host gets its groups back")
    .option("--timeout-ms <n>", "stop waiting after this time, while the retirement continues (default: no limit)")
    .option("--json", "print only the result, as one line of JSON")
    .action(async (name: string, args: RetireArgs) => ended(await actions.member(retireSettings(name, args))));
  sub("promote <name...>", "Promote learners to voters, waiting until they have caught up.")
    .option("--force", FORCE_ADD_OPTION)
    .action((names: string[], args: MemberArgs) => act(args, namesChange("promote", names)));
  sub("demote <name...>", "Demote voters to learners.").action((names: string[], args: MemberArgs) =>
    act(args, namesChange("demote", names)),
  );
  sub(
    "cancel",
    "Cancel a change that is still waiting for its new voters. Those that have already started remain learners.",
  ).action((args: MemberArgs) => act(args, { kind: "cancel" }));
  sub("wait", "Wait until no membership change is in progress.").action((args: MemberArgs) => act(args, { kind: "wait" }));
}

function addGroup(program: Command, actions: Actions, ended: (code: ExitCode) => void): void {
  const group = program.command("group").description("List, show or repair the groups and objects of a cluster of hosts.");
  addGroupViews(group, async (settings) => ended(await actions.group(settings)));
  addConnection(group.command("rebuild <group> <host>"))
    .description("Delete a group's replica on one host, and copy it again from the other replicas.")
    .option("--timeout-ms <n>", "stop waiting after this time, while the rebuild continues (default: no limit)")
    .option("--json", "print only the result, as one line of JSON")
    .action(async (name: string, host: string, args: MemberArgs) =>
      ended(await actions.member(rebuildSettings(name, host, args))),
    );
  addGroupRestore(group, async (command) => ended(await actions.offline(command)));
}

function addSimulate(program: Command, actions: Actions, ended: (code: ExitCode) => void): void {
  program
    .command("simulate")
    .description("Run simulated clusters with injected faults. Exits with 1 if a run finds a failure.")
    .option("--seeds <n>", "the number of runs (default: 100, or as many as fit in --minutes)")
    .option("--minutes <n>", "run for this many minutes")
    .option("--seed <n>", "run only this seed")
    .option("--first-seed <n>", "the first of the consecutive seeds to run (default: generated and printed)")
    .option("--nodes <n>", "the number of nodes per cluster, from 1 to 7 (default: random for each seed)")
    .option("--jobs <n>", "the number of threads (default: one per core)")
    .option(
      "--workload <name>",
      "the path of a module that exports your workload, or a built-in one: registers (the default), or forgetful-registers, which has a deliberate bug",
    )
    .option("--coverage", "show how often each rare situation occurred; with 1,000 or more runs, fail if any never occurred")
    .option("--out <directory>", "the directory for the plan and trace of a failing run", "quorate-findings")
    .option("--replay <file>", "replay the plan in this file, and describe what happens")
    .option("--json", "print the result as one line of JSON")
    .action(async (args: SimulateArgs) => {
      // Loaded lazily, because the simulator is the largest part of this program.
      const { simulateSettings } = await import("./simulate/settings.js");
      ended(await actions.simulate(simulateSettings(args, () => Date.now() % 2 ** 40, availableParallelism())));
    });
}

function addCheck(program: Command, actions: Actions, ended: (code: ExitCode) => void): void {
  program
    .command("check")
    .description(
      "Check whether a recorded history is linearizable. Exits with 0 if it is, 1 if it is not, and 2 if the search hit a limit or the history could not be read.",
    )
    .argument("<history>", "the history file, or - for standard input")
    .requiredOption("--model <name>", `the model to check against: ${MODEL_NAMES.join(", ")}`)
    .option("--format <name>", `the history format: ${HISTORY_FORMATS.join(", ")} (default: detected)`)
    .option(
      "--initial <json>",
      "the initial value, as JSON; for a multi-register, an object keyed by name (default: null, or 0 for a counter)",
    )
    .option("--keyed", "for edn and jepsen-log: treat each value as [key value] (default: detected)")
    .option("--no-keyed", "for edn and jepsen-log: do not treat values as [key value]")
    .option(
      "--failed-cas <meaning>",
      "what a failed cas means: not-done (it was not executed) or refused (it found a different value)",
      "not-done",
    )
    .option("--max-seconds <n>", "the time limit for the search", "60")
    .option("--max-memory-mb <n>", "the memory limit for the search (default: 1024, or less if the Node.js heap is smaller)")
    .option("--html <file>", "write an HTML page that explains the verdict")
    .option("--json", "print the result as one line of JSON")
    .action(async (history: string, args: CheckArgs) =>
      ended(await actions.check(checkSettings(history, args, getHeapStatistics().heap_size_limit / 2 ** 20))),
    );
}
