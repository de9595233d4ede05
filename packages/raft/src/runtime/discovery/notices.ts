/** Logs what a replica is waiting for, and its alarms. Conditions that pass quickly, as most do during a rollout, are not logged. */
import type { Micros } from "../../core/types.js";
import type { Clock } from "../ports.js";
import type { Alarm } from "./member.js";

/** In election timeouts: how long a condition must last before it is logged, and how soon it is logged again. */
const GRACE_TIMEOUTS = 5;
const REPEAT_TIMEOUTS = 60;

type Level = "warn" | "error";

interface Condition {
  readonly since: Micros;
  logged: { readonly at: Micros; readonly message: string } | null;
}

export class Notices {
  readonly #clock: Clock;
  readonly #electionMicros: Micros;
  readonly #log: (level: Level, message: string) => void;
  readonly #conditions = new Map<Alarm["type"] | "waiting", Condition>();

  constructor(clock: Clock, electionMicros: Micros, log: (level: Level, message: string) => void) {
    this.#clock = clock;
    this.#electionMicros = electionMicros;
    this.#log = log;
  }

  update({ reason, alarms }: { readonly reason: string | null; readonly alarms: readonly Alarm[] }): void {
    const current = [...alarms, ...(reason === null ? [] : [{ type: "waiting" as const, message: `not ready: ${reason}` }])];
    for (const type of this.#conditions.keys()) if (!current.some((each) => each.type === type)) this.#conditions.delete(type);
    const now = this.#clock.now();
    const graceMicros = GRACE_TIMEOUTS * this.#electionMicros;
    for (const { type, message } of current) {
      const condition = this.#conditions.getOrInsert(type, { since: now, logged: null });
      const { since, logged } = condition;
      const level = type === "secondCluster" || type === "copiedDirectory" ? "error" : "warn";
      // Running with fewer replicas can be intentional, so that warning is not repeated.
      const repeatAfter = type === "reducedRedundancy" ? Number.POSITIVE_INFINITY : REPEAT_TIMEOUTS * this.#electionMicros;
      const isDue =
        logged === null
          ? level === "error" || now - since >= graceMicros
          : now - logged.at >= (logged.message === message ? repeatAfter : graceMicros);
      if (!isDue) continue;
      condition.logged = { at: now, message };
      this.#log(level, message);
    }
  }
}
