/** The log of `quorate etcd`, in the format of etcd's logger (zap), so that existing log pipelines can parse it. */
import { appendFileSync } from "node:fs";
import { logLine } from "@quorate/raft/internal";
import type { EventLine } from "@quorate/raft/internal/node";
import type { GivenFlags } from "./given.js";

const LEVELS = ["debug", "info", "warn", "error", "dpanic", "panic", "fatal"] as const;
export type Level = (typeof LEVELS)[number];

export interface LogStreams {
  readonly out: (line: string) => void;
  readonly error: (line: string) => void;
}

export class EtcdLog {
  readonly #threshold: number;
  readonly #isJson: boolean;
  readonly #outputs: readonly ((line: string) => void)[];

  constructor(given: GivenFlags, streams: LogStreams) {
    this.#threshold = thresholdOf(given);
    this.#isJson = given.choice("log-format", ["json", "console"]) !== "console";
    const targets = given.list("log-outputs");
    this.#outputs = (targets.length === 0 ? ["default"] : targets).map((target) => outputTo(target, given, streams));
  }

  write(level: Level, message: string, fields: Readonly<Record<string, unknown>> = {}): void {
    if (LEVELS.indexOf(level) < this.#threshold) return;
    const ts = new Date().toISOString();
    const caller = "quorate";
    const msg = logLine(message);
    const details = Object.keys(fields).length === 0 ? [] : [JSON.stringify(fields)];
    const line = this.#isJson
      ? JSON.stringify({ level, ts, caller, msg, ...fields })
      : [ts, level, caller, msg, ...details].join("\t");
    for (const output of this.#outputs) output(line);
  }

  event({ level, text }: EventLine): void {
    this.write(level === "warning" ? "warn" : level, text);
  }
}

/** Like zap, ignores case and accepts "warning". */
function thresholdOf(given: GivenFlags): number {
  const name = (given.text("log-level") ?? "info").toLowerCase().replace(/^warning$/, "warn");
  const threshold = (LEVELS as readonly string[]).indexOf(name);
  if (threshold === -1) throw given.invalid("log-level", `it must be ${LEVELS.join(" or ")}`);
  return threshold;
}

function outputTo(target: string, given: GivenFlags, streams: LogStreams): (line: string) => void {
  if (["stdout", "/dev/stdout"].includes(target)) return streams.out;
  // systemd sends standard error to the journal.
  if (["default", "stderr", "/dev/stderr", "systemd/journal"].includes(target)) return streams.error;
  try {
    appendFileSync(target, "");
  } catch (error) {
    throw given.invalid("log-outputs", `${target} is not writable (${(error as NodeJS.ErrnoException).code}): check the path`);
  }
  // The file is opened for each line, so logrotate can move it at any time.
  return (line) => {
    try {
      appendFileSync(target, `${line}\n`);
    } catch {
      streams.error(line);
    }
  };
}
