/**
 * The guard process of `quorate lock` and `quorate lead`. It is the command's parent, so the command never runs unguarded. It
 * stops the command's descendants when `quorate` dies, and pauses them when `quorate` stalls and cannot renew the lock.
 */
import { spawn } from "node:child_process";
import { closeSync } from "node:fs";
import { constants } from "node:os";
import { Descendants } from "./descendants.js";
import { COMMAND_STDIO, type FromGuard, type Job, systemTimeMs, TERMINATING, type ToGuard } from "./guard-messages.js";
import { groupTable, type ProcessInfo, type ProcessTable, systemTable } from "./process-table.js";
import { ProcessTree } from "./process-tree.js";

const SIGNAL_BASE = 128;
/** How long descendants may outlive the command before the user is told why the lock is still held. */
const LINGER_NOTICE_MS = 1000;
const MAX_LISTED_PIDS = 10;

/** Errors are ignored: they mean that `quorate` is gone, which the "disconnect" event reports. */
function send(message: FromGuard, sent: () => void = () => {}): void {
  process.send?.(message, undefined, undefined, sent);
}

const warn = (text: string): void => send({ type: "warning", text });
const finish = (message: FromGuard): void => send(message, () => process.exit(0));

class RunningJob {
  readonly #job: Job;
  readonly #pid: number;
  readonly #tree: ProcessTree;
  #watchdog: NodeJS.Timeout | undefined;
  #running: readonly ProcessInfo[] = [];
  #exitCode: number | null = null;
  /** The last terminating signal that only the command's own process group has received. */
  #pendingSignal: NodeJS.Signals | null = null;
  #isStopping = false;

  constructor(job: Job, pid: number, table: ProcessTable, pauseAt: number) {
    this.#job = job;
    this.#pid = pid;
    this.#tree = new ProcessTree(new Descendants(table, pid, job.marker), {
      scanned: (running) => this.#scanned(running),
      commandGroup: () => (this.#exitCode === null ? pid : null),
      warn,
    });
    this.#tree.scan();
    this.#runUntil(pauseAt);
  }

  #runUntil(pauseAt: number): void {
    clearTimeout(this.#watchdog);
    const remainingMs = pauseAt - systemTimeMs();
    if (remainingMs <= 0) return this.#tree.pause();
    this.#watchdog = setTimeout(() => this.#tree.pause(), remainingMs);
    this.#tree.resume();
  }

  handle(message: ToGuard): void {
    // While the command runs, it decides what to pass on to children that it has put into other process groups.
    const isRecipient = ({ group }: ProcessInfo): boolean => this.#exitCode !== null || group === this.#pid;
    switch (message.type) {
      case "heartbeat":
        this.#runUntil(message.pauseAt);
        break;
      case "signal":
        if (TERMINATING.has(message.signal)) this.#pendingSignal = message.signal;
        this.#tree.signal(message.signal, isRecipient);
        break;
      case "reload":
        this.#tree.reload(isRecipient);
        break;
      case "pause":
        this.#tree.pause();
        break;
      case "stop":
        this.#isStopping = true;
        this.#tree.stop(this.#job.graceMs);
        break;
      case "start":
        break;
    }
  }

  exited(exitCode: number): void {
    this.#exitCode = exitCode;
    if (this.#pendingSignal === null || !this.#job.waitsForChildren) this.#tree.scan();
    else this.#tree.signal(this.#pendingSignal, ({ group }) => group !== this.#pid);
    setTimeout(() => this.#explainWait(), LINGER_NOTICE_MS);
  }

  #scanned(running: readonly ProcessInfo[]): void {
    if (JSON.stringify(running) !== JSON.stringify(this.#running)) send({ type: "running", processes: running });
    this.#running = running;
    const mustWait = running.length > 0 && (this.#job.waitsForChildren || this.#isStopping);
    if (this.#exitCode !== null && !mustWait) finish({ type: "done", exitCode: this.#exitCode });
  }

  #explainWait(): void {
    if (this.#isStopping || this.#running.length === 0) return;
    const pids = this.#running.slice(0, MAX_LISTED_PIDS).map(({ pid }) => pid);
    warn(
      `${this.#job.command[0]} has exited; holding the lock until its child processes exit (pid ${pids.join(", ")}); ` +
        "use --no-wait-children if they do not need the lock",
    );
  }
}

function start(job: Job, table: ProcessTable | null, pauseAt: number): RunningJob | null {
  const [program, ...args] = job.command;
  const failed = ({ code, message }: NodeJS.ErrnoException): void => finish({ type: "failed", code, message });
  if (table === null) warn("neither /proc nor ps is available, so only the command's own process group is tracked");
  try {
    const child = spawn(program, args, { detached: true, stdio: [...COMMAND_STDIO], env: job.environment });
    child.once("error", failed);
    if (child.pid === undefined) return null;
    for (const descriptor of COMMAND_STDIO) closeSync(descriptor);
    const running = new RunningJob(job, child.pid, table ?? groupTable(child.pid), pauseAt);
    child.once("exit", (code, signal) => running.exited(code ?? SIGNAL_BASE + (signal === null ? 0 : constants.signals[signal])));
    return running;
  } catch (error) {
    // spawn throws the less common errors, such as ENOTDIR and E2BIG, instead of emitting them.
    failed(error as NodeJS.ErrnoException);
    return null;
  }
}

// With its own name, the guard survives a kill that is aimed at all processes called "node" or "quorate".
process.title = "lock-guard";
// A service manager signals every process of a unit. The guard must outlive the command.
for (const signal of [...TERMINATING, "SIGUSR1", "SIGUSR2"]) process.on(signal, () => {});

const table = systemTable();
let running: RunningJob | null = null;
process.on("message", (message: ToGuard) => {
  if (message.type === "start") running = start(message.job, table, message.pauseAt);
  else running?.handle(message);
});
// Before a job has started, nothing else keeps the event loop alive, so the guard just exits.
process.on("disconnect", () => running?.handle({ type: "stop" }));
send({ type: "ready" });
