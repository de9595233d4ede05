/** Executes the page's commands on the current run. */
import type { Command, ExplainedEvent, History, Response } from "../model/frame.js";
import { SHOWN_EVENTS } from "../model/limits.js";
import type { Player } from "./player.js";
import { errorMessage } from "./raft.js";
import { SimulationPlayer } from "./simulation-player.js";
import { readTrace } from "./trace-file.js";
import { TracePlayer } from "./trace-player.js";

export class Session {
  #player: Player | null = null;
  #showsMinor = false;
  /** Identifies the history that the page already has. */
  #sent: string | null = null;

  async handle(command: Command): Promise<Response> {
    try {
      const player = await this.#execute(command);
      return { frame: player.frame(), horizon: player.horizon, end: player.end, history: this.#historyOf(player) };
    } catch (error) {
      return { error: errorMessage(error) };
    }
  }

  async #execute(command: Command): Promise<Player> {
    if (command.type === "load" || command.type === "open") {
      const isFile = command.type === "open";
      this.#player = isFile
        ? new TracePlayer(command.file.name, await readTrace(command.file))
        : new SimulationPlayer(command.link);
      this.#sent = null;
    }
    const player = this.#player;
    if (player === null) throw new Error("No run is loaded.");
    if (command.type === "seek") player.seek(command.to);
    else if (command.type === "step") this.#step(player, command.direction);
    else if (command.type === "act" && player instanceof SimulationPlayer) player.act(command.action);
    else if (command.type === "detail") this.#showsMinor = command.showsMinor;
    return player;
  }

  readonly #isShown = (event: ExplainedEvent): boolean => this.#showsMinor || event.minor !== true;

  #step(player: Player, direction: 1 | -1): void {
    const { now, events } = player;
    if (direction === 1) player.seek(player.nextEventTime(this.#isShown));
    else player.seek(events.findLast((event) => event.at < now && this.#isShown(event))?.at ?? 0);
  }

  #historyOf(player: Player): History | null {
    const count = player.events.findLastIndex((event) => event.at <= player.now && this.#isShown(event)) + 1;
    const key = `${player.version} ${count} ${this.#showsMinor}`;
    if (key === this.#sent) return null;
    this.#sent = key;
    return { ...player.outline(), events: player.events.slice(0, count).filter(this.#isShown).slice(-SHOWN_EVENTS) };
  }
}
