#!/usr/bin/env node
/**
 * The `quorate` program. Connects the commands to this process: its signals, its output, and the channel to its parent.
 *
 * Each command is loaded when it is used. Otherwise `quorate status` would load a server and a simulator that it never needs.
 */
import { setTimeout } from "node:timers/promises";
import { isatty } from "node:tty";
import { useCompileCache } from "./compile-cache.js";
import { StandardOutput } from "./output/standard-output.js";
import { ask, RedrawnLine } from "./output/terminal.js";
import type { Actions, Output } from "./program.js";
import { etcdVersionText } from "./version.js";

const output = new StandardOutput(process.stdout);
const errors = new StandardOutput(process.stderr);

/**
 * With a terminal, SIGHUP means that it was closed, and stops the process. Without one, SIGHUP must be ignored explicitly,
 * because Node.js resets the disposition that nohup sets.
 */
const hasTerminal = [0, 1, 2].some((fd) => isatty(fd));
if (!hasTerminal) process.on("SIGHUP", () => {});

let hungUp = false;

/**
 * Signals that arrive within this interval of the first are duplicates. One Ctrl-C arrives twice under `npm run`, because the
 * terminal signals the whole process group, and npm also forwards the signal.
 */
const DUPLICATE_SIGNAL_MS = 500;

/** Resolves on the first termination signal. A second request to stop exits immediately. */
function stopSignal(): Promise<string> {
  const signals = hasTerminal ? (["SIGINT", "SIGTERM", "SIGHUP"] as const) : (["SIGINT", "SIGTERM"] as const);
  return new Promise((resolve) => {
    let firstAt: number | null = null;
    for (const signal of signals) {
      process.on(signal, () => {
        if (firstAt !== null && performance.now() - firstAt > DUPLICATE_SIGNAL_MS) {
          process.stderr.write(`quorate: received a second ${signal}: exiting immediately\n`);
          process.exit(1);
        }
        firstAt ??= performance.now();
        hungUp ||= signal === "SIGHUP";
        resolve(signal);
      });
    }
  });
}

const readerGone = output.readerGone.then(() => "its output has no reader any more");

/** Resolves when the parent process closes the IPC channel, which happens when it exits. */
function parentGone(): Promise<string> {
  return new Promise((resolve) => {
    const gone = (): void => resolve("the process that started it has ended");
    // Only `send` shows whether there ever was a channel: without one, `connected` is undefined on Node.js, but false on Bun.
    if (process.send === undefined) return;
    if (process.connected) process.once("disconnect", gone);
    else gone();
  });
}

function printLine(line: string): void {
  void output.write(`${line}\n`);
}

const redrawn = new RedrawnLine();

function redrawLine(line: string): void {
  void output.write(redrawn.replace(line, process.stdout.columns));
}

/** Set by `serve`. A node keeps running and exits normally even if its log has no reader or is written to a full disk. */
let servedUntilNow = false;
const LAST_WORDS_MS = 1000;

const actions: Actions = {
  serve: async (settings, jsonStatus) => {
    servedUntilNow = true;
    // Created first, because a signal may arrive at any time.
    const stopRequested = Promise.race([stopSignal(), parentGone()]);
    const [{ serve }, { allowV8Flags }, { openAttachableServer }] = await Promise.all([
      import("./serve/run.js"),
      import("../server/index.js"),
      import("../embedded/attachable-server.js"),
    ]);
    allowV8Flags();
    // The link imports zod, and is only useful with a channel to the parent.
    const link = process.connected ? { processes: (await import("./dev/link.js")).linkToDev() } : {};
    return await serve(settings, (options, extras) => openAttachableServer(options, { ...extras, ...link }), {
      print: (line) => (jsonStatus ? errors : output).log(line),
      wantsReports: jsonStatus || process.connected === true,
      report: (report) => {
        // If the channel closes meanwhile, "disconnect" reports it. This report may be lost.
        if (process.connected) process.send?.(report, undefined, undefined, () => {});
        if (jsonStatus) output.log(printable(JSON.stringify(report)));
      },
      stopRequested,
    });
  },
  etcd: async (given) => {
    servedUntilNow = true;
    const stopRequested = stopSignal();
    const { runEtcd } = await import("./etcd/run.js");
    return await runEtcd(given, process.env, {
      out: (line) => output.log(line),
      error: (line) => errors.log(line),
      stopRequested,
    });
  },
  dev: async (plan) => {
    const stopRequested = Promise.race([stopSignal(), readerGone]);
    const { dev } = await import("./dev/run.js");
    return await dev(plan, { print: printLine, stopRequested });
  },
  status: async (settings) => {
    const { status } = await import("./status/run.js");
    return await status(settings, printLine);
  },
  purge: async (settings) => {
    const { purge } = await import("./purge/run.js");
    return await purge(settings, printLine);
  },
  group: async (settings) => {
    const { groupCommand } = await import("./group/run.js");
    return await Promise.race([groupCommand(settings, (text) => output.write(text)), readerGone.then(() => 0 as const)]);
  },
  member: async (settings) => {
    const { memberCommand } = await import("./member/member.js");
    const done = memberCommand(settings, {
      print: printLine,
      redraw: process.stdout.isTTY ? redrawLine : null,
      nowMs: () => performance.now(),
    });
    // If the reader goes away, exit with 1: the change continues in the cluster, but its outcome is unknown.
    return await Promise.race([done, readerGone.then(() => 1 as const)]);
  },
  kv: async (settings) => {
    const { kvCommand } = await import("./kv/run.js");
    const host = {
      write: (bytes: string | Uint8Array) => output.write(bytes),
      standardInput: process.stdin,
      isTerminal: process.stdin.isTTY,
      prompt: (text: string) => void errors.write(`${text}\n`),
    };
    return await Promise.race([kvCommand(settings, host), readerGone.then(() => 0 as const)]);
  },
  watch: async (settings) => {
    const { watch } = await import("./watch/run.js");
    return await Promise.race([watch(settings, (bytes) => output.write(bytes)), readerGone.then(() => 0)]);
  },
  hold: async (settings) => {
    const { hold } = await import("./locks/hold/run.js");
    return await hold(settings, {
      warn: (text) => void errors.write(errorLine(text)),
      isTerminal: process.stderr.isTTY,
      hasTerminal,
    });
  },
  jobs: async (settings) => {
    const { jobsCommand } = await import("./jobs/run.js");
    return await jobsCommand(settings, (text) => Promise.race([output.write(text), readerGone]));
  },
  locks: async (settings) => {
    const { locks } = await import("./locks/run.js");
    const text = await locks(settings);
    await Promise.race([output.write(text), readerGone]);
    return 0;
  },
  console: async (settings) => {
    const stopRequested = stopSignal();
    const { serveConsole } = await import("./console/run.js");
    return await serveConsole(settings, { print: printLine, stopRequested });
  },
  auth: async (settings) => {
    const { authCommand } = await import("./auth/run.js");
    const text = await authCommand(settings, { askPassword: passwordPrompt(), standardInput: process.stdin });
    await Promise.race([output.write(text), readerGone]);
    return 0;
  },
  resetPassword: async (settings) => {
    const { resetPassword } = await import("./auth/reset-password.js");
    const text = await resetPassword(settings, { askPassword: passwordPrompt(), standardInput: process.stdin });
    await Promise.race([output.write(text), readerGone]);
    return 0;
  },
  simulate: async (settings) => {
    const stopRequested = Promise.race([stopSignal(), readerGone]);
    const { simulateCommand } = await import("./simulate/simulate.js");
    return await simulateCommand(settings, {
      print: printLine,
      redraw: process.stdout.isTTY ? redrawLine : null,
      stopRequested,
    });
  },
  playground: async (settings) => {
    const stopRequested = stopSignal();
    const { playground } = await import("./playground/run.js");
    return await playground(settings, { print: printLine, stopRequested });
  },
  // No signal handlers: the search is synchronous, so the default action must terminate it.
  check: async (settings) => {
    const { checkCommand } = await import("./check/check.js");
    return await checkCommand(settings, { print: printLine, standardInput: process.stdin, nowMs: () => performance.now() });
  },
  offline: async (command) => {
    const { offlineCommand } = await import("./offline/run.js");
    return await offlineCommand(command, {
      print: printLine,
      write: process.stdout.isTTY ? null : (bytes) => output.deliver(bytes),
      inform: (line) => void errors.write(`${logLine(line)}\n`),
      warn: (message) => void errors.write(errorLine(`warning: ${message}`)),
      ask: process.stdin.isTTY ? (question) => ask(question, process.stdin, process.stdout) : null,
      showProgress: (line) =>
        void errors.write(process.stderr.isTTY ? redrawn.replace(logLine(line), process.stderr.columns) : `${logLine(line)}\n`),
      isTerminal: process.stderr.isTTY,
      catchSignals: stopSignal,
    });
  },
};

// Tools that start etcd ask for its version before each start, so that must not wait for the commands to load.
if (process.argv.slice(2).join(" ") === "etcd --version") {
  await output.write(etcdVersionText());
  if ((await output.finish()) === null) process.exit(0);
}

useCompileCache();
const [{ run }, { passwordPrompt }, { showClientWarnings }, { errorLine, OUTPUT_LOST }, { logLine, printable }] =
  await Promise.all([
    import("./program.js"),
    import("./auth/prompt.js"),
    import("./calls/client-warnings.js"),
    import("./failure.js"),
    import("@quorate/raft/internal"),
  ]);
showClientWarnings((text) => void errors.write(text));
const streams: Output = {
  out: (text) => void output.write(text),
  error: (text) => void errors.write(text),
  askPassword: passwordPrompt(),
};
const exitCode = await run(process.argv.slice(2), actions, streams, process.env);
if (servedUntilNow) await Promise.race([Promise.all([output.finish(), errors.finish()]), setTimeout(LAST_WORDS_MS)]);
else {
  const lost = await output.finish();
  if (lost !== null) await errors.write(errorLine(`the output is incomplete: ${lost.message}`));
  await errors.finish();
  if (lost !== null) process.exit(OUTPUT_LOST);
}
// Node.js crashes on a normal exit after its terminal has closed, so terminate with the signal instead. Windows cannot send it.
if (hungUp && process.platform !== "win32") {
  process.removeAllListeners("SIGHUP");
  process.kill(process.pid, "SIGHUP");
} else process.exit(exitCode);
