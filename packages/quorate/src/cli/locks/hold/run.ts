/** `quorate lock` and `quorate lead`: run a command under a named lock. */
import { closeSync, constants as files, openSync } from "node:fs";
import { constants, hostname } from "node:os";
import { hasCode } from "../../../client/basics/errors.js";
import { Store, StoreError, text } from "../../../client/index.js";
import { openChannel } from "../../calls/channels.js";
import { CommandFailure, type ExitCode, messageOf } from "../../failure.js";
import { TERMINATING } from "./guard-messages.js";
import { GuardedCommand, type Held, LOST, SIGNAL_BASE } from "./guarded-command.js";
import type { HoldSettings } from "./settings.js";

/** The exit code if the lock was not acquired in time, as in timeout(1). */
const NOT_FREE = 124;
/** The timeout for the cluster's first response. */
const REACH_MS = 5000;
/** After this long, a user at a terminal is told what the command waits for. */
const SILENT_MS = 1000;

const PASSED_ON = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2", "SIGWINCH"] as const;

/** What SIGHUP means: the terminal was closed, the same under `nohup`, or a request to reload the configuration. */
type Hangup = "terminate" | "ignore" | "reload";

export interface HoldHost {
  /** Prints a message to standard error. */
  readonly warn: (text: string) => void;
  /** Whether a person sees the warnings at once. */
  readonly isTerminal: boolean;
  /** Whether standard input, output or error is a terminal. */
  readonly hasTerminal: boolean;
}

export async function hold(settings: HoldSettings, { warn, isTerminal, hasTerminal }: HoldHost): Promise<ExitCode> {
  const { kind, name, ttlMs, timeoutMs } = settings;
  const store = Store.over(await openChannel(settings, LOST), text);
  const command = new HeldCommand(settings, warn, meaningOfHangup(hasTerminal));
  const options = { ttlMs, signal: command.stopped, value: `${hostname()} ${process.pid}` };
  const waitingTimer = isTerminal ? setTimeout(() => command.reportWaiting(), SILENT_MS) : undefined;
  try {
    // A lock waits out an outage, because the cluster may come back. If even the first request fails, though, the endpoints are
    // probably wrong.
    await store.revision({ signal: command.stopped, timeoutMs: REACH_MS });
    if (kind === "lead") return (await store.lead(name, (leadership) => command.run(leadership), options)) ?? LOST;
    await using lock = await store.lock(name, { ...options, ...(timeoutMs !== null && { timeoutMs }) });
    const code = await command.run(lock);
    return lock.signal.aborted ? LOST : code;
  } catch (error) {
    if (command.endedBy !== null) return SIGNAL_BASE + constants.signals[command.endedBy];
    if (timeoutMs === 0 && hasCode(error, "timeout")) throw new CommandFailure(`the lock ${name} is held`, NOT_FREE, error);
    if (error instanceof StoreError)
      throw new CommandFailure((named) => messageOf(error, named), error.code === "timeout" ? NOT_FREE : LOST, error);
    throw error;
  } finally {
    clearTimeout(waitingTimer);
    command.forgetSignals();
    await store.close();
  }
}

/**
 * Node.js resets an ignored SIGHUP at startup, so `nohup` must be recognized by its other effect: the process has a controlling
 * terminal, but none of its standard streams is connected to it. Without a controlling terminal, no hangup can occur.
 */
function meaningOfHangup(hasTerminal: boolean): Hangup {
  if (hasTerminal) return "terminate";
  try {
    closeSync(openSync("/dev/tty", files.O_RDONLY | files.O_NONBLOCK));
    return "ignore";
  } catch {
    return "reload";
  }
}

/** Forwards signals to the command while it runs. At other times, a terminating signal stops this process. */
class HeldCommand {
  /** The terminating signal that this process received, if any. */
  endedBy: NodeJS.Signals | null = null;
  readonly #settings: HoldSettings;
  readonly #warn: (text: string) => void;
  readonly #stopped = new AbortController();
  readonly #hangup: Hangup;
  #running: GuardedCommand | null = null;
  #held: Held | null = null;

  constructor(settings: HoldSettings, warn: (text: string) => void, hangup: Hangup) {
    this.#settings = settings;
    this.#hangup = hangup;
    this.#warn = warn;
    for (const signal of PASSED_ON) process.on(signal, this.#take);
    process.on("SIGTSTP", this.#pause);
    process.on("SIGCONT", this.#resume);
  }

  /** Aborted when a signal has told this process to stop waiting for the lock. */
  get stopped(): AbortSignal {
    return this.#stopped.signal;
  }

  reportWaiting(): void {
    if (this.#held === null) this.#warn(`waiting for the lock ${this.#settings.name}`);
  }

  async run(held: Held): Promise<number> {
    const { kind, name, command } = this.#settings;
    const running = new GuardedCommand(this.#settings, held, this.#warn);
    this.#running = running;
    this.#held = held;
    const lost = (): void => {
      this.#warn(`lost ${kind === "lock" ? "the lock" : "the leadership of"} ${name}: stopping ${command[0]}`);
      running.stop();
    };
    held.signal.addEventListener("abort", lost, { once: true });
    if (held.signal.aborted) lost();
    try {
      return await running.ended;
    } finally {
      held.signal.removeEventListener("abort", lost);
      this.#running = null;
      // Leadership may be lost at the same time. Then the command must not start again.
      if (this.endedBy !== null) this.#stopped.abort();
    }
  }

  forgetSignals(): void {
    for (const signal of PASSED_ON) process.off(signal, this.#take);
    process.off("SIGTSTP", this.#pause);
    process.off("SIGCONT", this.#resume);
  }

  readonly #take = (signal: NodeJS.Signals): void => {
    if (signal === "SIGHUP" && this.#hangup !== "terminate") {
      if (this.#hangup === "reload") this.#running?.reload();
      return;
    }
    if (TERMINATING.has(signal)) this.endedBy = signal;
    if (this.#running !== null) this.#running.signal(signal);
    else if (TERMINATING.has(signal)) this.#stopped.abort();
  };

  /** Ctrl-Z only reaches this process. */
  readonly #pause = (): void => {
    this.#running?.pause();
    process.kill(process.pid, "SIGSTOP");
  };

  /** The command continues only if the lock has outlived the pause. */
  readonly #resume = (): void => {
    this.#running?.resume();
  };
}
