/**
 * Runs a command line of `quorate`. The actions are injected, so that parsing can be tested without running anything. Every
 * failure is reported here, as one line on standard error and an exit code.
 */
import { Command, CommanderError } from "commander";
import { PACKAGE_VERSION } from "../api/package-files.js";
import { type AskPassword, attachLogin } from "./auth/login-options.js";
import type { AuthSettings, ResetPasswordSettings } from "./auth/settings.js";
import type { CheckSettings } from "./check/settings.js";
import type { ConsoleSettings } from "./console/commands.js";
import type { DevPlan } from "./dev/plan.js";
import type { GivenFlags } from "./etcd/given.js";
import { type ExitCode, errorLine } from "./failure.js";
import type { GroupSettings } from "./group/commands.js";
import type { JobsSettings } from "./jobs/commands.js";
import type { KvSettings } from "./kv/settings.js";
import type { LocksSettings } from "./locks/commands.js";
import type { HoldSettings } from "./locks/hold/settings.js";
import type { MemberSettings } from "./member/settings.js";
import type { OfflineCommand } from "./offline/commands.js";
import { addHelpCommands } from "./parsing/help-command.js";
import { notes } from "./parsing/help-notes.js";
import type { PlaygroundSettings } from "./playground/commands.js";
import type { PurgeSettings } from "./purge/command.js";
import { addServeFlags, type ServeArgs, type ServeSettings, serveSettings } from "./serve/options.js";
import type { SimulateSettings } from "./simulate/settings.js";
import type { Environment } from "./sources/environment.js";
import { OptionSources } from "./sources/option-sources.js";
import type { StatusSettings } from "./status/run.js";
import type { WatchSettings } from "./watch/commands.js";

export interface Actions {
  readonly serve: (settings: ServeSettings, jsonStatus: boolean) => Promise<ExitCode>;
  readonly etcd: (given: GivenFlags) => Promise<ExitCode>;
  readonly dev: (plan: DevPlan) => Promise<ExitCode>;
  readonly status: (settings: StatusSettings) => Promise<ExitCode>;
  readonly group: (settings: GroupSettings) => Promise<ExitCode>;
  readonly member: (settings: MemberSettings) => Promise<ExitCode>;
  readonly purge: (settings: PurgeSettings) => Promise<ExitCode>;
  /** Commands for keys and values. */
  readonly kv: (settings: KvSettings) => Promise<ExitCode>;
  readonly watch: (settings: WatchSettings) => Promise<ExitCode>;
  /** Runs a command under a lock, or as the leader. */
  readonly hold: (settings: HoldSettings) => Promise<ExitCode>;
  readonly jobs: (settings: JobsSettings) => Promise<ExitCode>;
  readonly locks: (settings: LocksSettings) => Promise<ExitCode>;
  readonly console: (settings: ConsoleSettings) => Promise<ExitCode>;
  /** Commands for users, roles and authentication. */
  readonly auth: (settings: AuthSettings) => Promise<ExitCode>;
  readonly resetPassword: (settings: ResetPasswordSettings) => Promise<ExitCode>;
  readonly simulate: (settings: SimulateSettings) => Promise<ExitCode>;
  readonly playground: (settings: PlaygroundSettings) => Promise<ExitCode>;
  readonly check: (settings: CheckSettings) => Promise<ExitCode>;
  /** Commands for the directories of stopped nodes. */
  readonly offline: (command: OfflineCommand) => Promise<ExitCode>;
}

export interface Output {
  readonly out: (text: string) => void;
  readonly error: (text: string) => void;
  /** Absent if there is no terminal. */
  readonly askPassword?: AskPassword | undefined;
}

const EXAMPLES = `
Examples:
  quorate dev                          run a local three-node cluster
  quorate put greeting hello           write a key
  quorate lock backups -- ./backup.sh  run a command while holding a lock
  quorate status                       show the status of the local node
  quorate locks --data ./data          list the locks of an embedded store
  quorate serve --name a --data ./a --client-listen 10.0.0.1:2379 \\
    --cluster a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380 \\
    --secret-file ./secret             run one node of a three-node cluster
  quorate member add 10.0.0.4:2380     add a node (see quorate serve --join)
  quorate check history.edn --model cas-register
                                       check that a history is linearizable

Any etcd v3 client can connect to a node:
  etcdctl --endpoints=127.0.0.1:2379 put k v
`;

const SERVE_HELP = `
Run a single-node cluster:
  quorate serve --name a --data ./a --cluster a=127.0.0.1:2380
Run one node of a three-node cluster, whose nodes share a secret from openssl rand -hex 32:
  quorate serve --name a --data ./a --client-listen 10.0.0.1:2379 \\
    --cluster a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380 \\
    --secret-file ./secret
Run one replica of a self-managing cluster, with QUORATE_SECRET set:
  quorate serve --data ./data --discover dns:quorate-peers:2380 --expect 3 \\
    --client-listen 0.0.0.0:2379

A client port beyond loopback serves only health checks and metrics until you enable authentication (see quorate auth --help),
require client certificates, or set --insecure-clients.

Every option can also be set by a variable, such as QUORATE_CLIENT_LISTEN, or in the --config file. Flags override variables,
which override the file.

Exits with 0 after a requested shutdown, 1 if the node failed, 2 if an option is invalid, and 3 if the node was removed from its
cluster. Do not restart a removed node; you can move its data directory aside.
`;

const KEY_COMMANDS: ReadonlySet<string> = new Set(["get", "put", "del", "txn"]);

/** Runs a command line (without the program name) and returns the exit code. Never throws for a user error. */
export async function run(
  args: readonly string[],
  actions: Actions,
  output: Output,
  environment: Environment = {},
): Promise<ExitCode> {
  let exitCode: ExitCode = 0;
  const warn = (message: string): void => output.error(errorLine(`warning: ${message}`));
  const sources = new OptionSources(environment, warn);
  const program = await build(args[0] ?? "", actions, output, sources, (code) => {
    exitCode = code;
  });
  attachLogin(program, environment, output.askPassword);
  try {
    // etcd's flags have Go's syntax, so commander must not see them.
    const etcdArgs = args[0] === "etcd" ? args.slice(1) : args.join(" ") === "help etcd" ? ["--help"] : null;
    if (etcdArgs !== null) {
      const { etcdCommand } = await import("./etcd/command.js");
      return await etcdCommand({ args: etcdArgs, environment, out: output.out, start: actions.etcd });
    }
    await program.parseAsync(args, { from: "user" });
    return exitCode;
  } catch (error) {
    // The parser has already printed the error.
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    const failure = sources.describe(error);
    if (failure === null) throw error;
    output.error(errorLine(failure.message));
    return failure.exitCode;
  }
}

async function build(
  name: string,
  actions: Actions,
  output: Output,
  sources: OptionSources,
  ended: (code: ExitCode) => void,
): Promise<Command> {
  const program = new Command("quorate")
    .description("Run and operate Raft clusters: an etcd-compatible key-value store, or your own state machine on @quorate/raft.")
    .version(PACKAGE_VERSION, "-V, --version", "print the version")
    .helpOption("-h, --help", "print this help")
    .configureHelp({ minWidthToWrap: 20 })
    .addHelpText("after", notes(EXAMPLES))
    .exitOverride();
  const serve = (): void => sources.attachToServe(addServe(program, actions, ended), ["data"]);
  // The definitions of the other commands would slow down every start of a server, and every call from a script.
  if (name === "serve" || name === "etcd") serve();
  else if (KEY_COMMANDS.has(name))
    (await import("./kv/commands.js")).addKv(program, async (settings) => ended(await actions.kv(settings)));
  else (await import("./commands.js")).addCommands(program, serve, actions, ended);
  sources.attachToClients(program);
  addHelpCommands(program);
  configureTexts(program, "quorate", output);
  return program;
}

/** Makes usage errors refer to the right subcommand's help, and shows defaults without quotes, as a user would type them. */
function configureTexts(command: Command, path: string, output: Output): void {
  for (const option of command.options)
    if (typeof option.defaultValue === "string") option.defaultValueDescription ??= option.defaultValue;
  command.configureOutput({
    writeOut: output.out,
    writeErr: output.error,
    outputError: (text, write) => write(errorLine(complaint(text, path))),
  });
  for (const each of command.commands) configureTexts(each, `${path} ${each.name()}`, output);
}

function addServe(program: Command, actions: Actions, ended: (code: ExitCode) => void): Command {
  const serve = program
    .command("serve")
    .description("Run one node of a cluster until SIGINT or SIGTERM.")
    .addHelpText("after", notes(SERVE_HELP))
    .action(async (args: ServeArgs) => ended(await actions.serve(serveSettings(args), args.jsonStatus === true)));
  addServeFlags(serve);
  return serve;
}

/** Reformats a Commander error, such as "error: unknown option '--x'\n(Did you mean --y?)", as one line. */
function complaint(text: string, path: string): string {
  const sentence = text
    .trim()
    .replace(/^error: /, "")
    .replace(/^(unknown option '--[\w-]*password)=.*'/s, "$1'")
    .replace(/\. Expected/, ", expected")
    .replace(/\.$/, "")
    .replaceAll(/\s*\n\s*/g, " ")
    .replace(/\(Did you mean (.*)\?\)$/, "(did you mean $1?)");
  return `${sentence}; see ${path} --help`;
}
