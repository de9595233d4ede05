/** Plays a simulated cluster. Rewinding replays the seed and the actions from the start, which gives the same run every time. */
import type { Action, TimedAction } from "../model/actions.js";
import type { Chapter, ExplainedEvent, Frame, History, Mark } from "../model/frame.js";
import { InputError, MAX_ACTIONS, MAX_RUN_MICROS } from "../model/limits.js";
import type { Link, Setup } from "../model/link.js";
import { perform } from "./perform.js";
import type { Player } from "./player.js";
import { Sandbox } from "./sandbox.js";
import { frameOf } from "./sandbox-frame.js";
import { SCRIPTS } from "./scenarios/index.js";
import { Stage } from "./script.js";

/** A step searches this far for the next event. An idle cluster has none. */
const LOOKAHEAD_MICROS = 400_000;
/** Half a second of playback. */
const LEAD_IN_MICROS = 15_000;
const STRIDE_MICROS = 10_000;
const MAX_SCENARIO_MICROS = 10_000_000;

/** One pass through a run, which can only move forward. */
class Run {
  readonly sandbox: Sandbox;
  readonly stage: Stage | null;
  /** The number of actions performed so far. */
  performed = 0;

  constructor(setup: Setup) {
    this.sandbox = new Sandbox(setup);
    this.stage = setup.scenario === null ? null : new Stage(this.sandbox, SCRIPTS[setup.scenario]);
  }

  advanceTo(time: number, actions: readonly TimedAction[], isFound?: () => boolean): void {
    const { sandbox } = this;
    for (const action of actions.slice(this.performed)) {
      if (action.at > time) break;
      sandbox.advanceTo(action.at, isFound);
      if (sandbox.violation !== null || isFound?.() === true) return;
      // The user takes over from the script.
      this.stage?.stop();
      sandbox.guarded(() => perform(sandbox, action));
      this.performed += 1;
    }
    sandbox.advanceTo(time, isFound);
  }
}

/** A new cluster does nothing until an election timer expires, which would take seconds of playback. */
function beforeFirstTimeout(setup: Setup): number {
  const sandbox = new Sandbox(setup);
  sandbox.advanceTo(LOOKAHEAD_MICROS, () => sandbox.events.some(({ minor }) => minor !== true));
  return sandbox.now - LEAD_IN_MICROS;
}

export class SimulationPlayer implements Player {
  readonly #setup: Setup;
  #actions: readonly TimedAction[];
  #run: Run;
  /** The steps of the scenario as it goes if the user does not interfere. */
  readonly #chapters: readonly Chapter[];
  #horizon = 0;
  /** The marks up to the horizon. */
  #marks: readonly Mark[] = [];
  #edits = 0;

  constructor({ actions, at, ...setup }: Link) {
    this.#setup = setup;
    this.#actions = actions;
    this.#run = new Run(setup);
    const { sandbox, stage } = this.#run;
    while (stage?.isOver === false && sandbox.violation === null && sandbox.now < MAX_SCENARIO_MICROS)
      sandbox.advanceTo(sandbox.now + STRIDE_MICROS);
    this.#chapters = stage?.chapters ?? [];
    if (stage !== null) this.#run = new Run(setup);
    this.seek(actions.at(-1)?.at ?? this.#chapters.at(-1)?.at ?? 0);
    this.seek(at ?? this.#chapters[0]?.at ?? (actions.length === 0 ? beforeFirstTimeout(setup) : 0));
  }

  get now(): number {
    return this.#run.sandbox.now;
  }

  get horizon(): number {
    return this.#horizon;
  }

  get end(): number {
    return this.#run.sandbox.violation === null ? MAX_RUN_MICROS : this.now;
  }

  get events(): readonly ExplainedEvent[] {
    return this.#run.sandbox.events;
  }

  get version(): string {
    return `${this.#edits} ${this.#marks.length}`;
  }

  seek(time: number): void {
    const target = Math.max(0, Math.min(MAX_RUN_MICROS, Math.round(time)));
    if (target < this.now) this.#run = new Run(this.#setup);
    this.#run.advanceTo(target, this.#actions);
    if (this.now < this.#horizon) return;
    this.#horizon = this.now;
    this.#marks = [...this.#run.sandbox.marks];
  }

  nextEventTime(matches: (event: ExplainedEvent) => boolean): number {
    const known = this.events.length;
    const limit = Math.min(MAX_RUN_MICROS, this.now + LOOKAHEAD_MICROS);
    this.#run.advanceTo(limit, this.#actions, () => this.events.slice(known).some(matches));
    return this.now;
  }

  /** Performs an action now. Any actions after now are discarded. */
  act(action: Action): void {
    const { now } = this;
    const past = this.#actions.slice(0, this.#run.performed);
    if (past.length >= MAX_ACTIONS)
      throw new InputError(`A run can have at most ${MAX_ACTIONS} actions. Rewind, or start a new cluster.`);
    this.#actions = [...past, { ...action, at: now }];
    this.#edits += 1;
    this.#horizon = now;
    this.seek(now);
  }

  frame(): Frame {
    return frameOf(this.#run.sandbox);
  }

  outline(): Omit<History, "events"> {
    const takeover = this.#actions[0]?.at ?? Number.POSITIVE_INFINITY;
    return {
      marks: this.#marks,
      chapters: this.#chapters.filter(({ at }) => at <= takeover),
      chapterCount: this.#chapters.length,
      origin: { kind: "simulation", link: { ...this.#setup, actions: this.#actions, at: null } },
    };
  }
}
