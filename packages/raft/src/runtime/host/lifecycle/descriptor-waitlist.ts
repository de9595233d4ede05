/**
 * The groups in the phase `lacksDescriptors`. Nothing reports when descriptors become free, so the reserve is polled. The groups
 * are queued again one at a time, because each may take the last free descriptors.
 */
import type { StateMachine } from "../../api/state-machine.js";
import type { Clock } from "../../ports.js";
import { type Timer, Timers } from "../../timers.js";
import { cannotStartText, RETRY_MICROS, type Root } from "../common/host-view.js";
import { type DescriptorReserve, LACKS_DESCRIPTORS } from "./descriptor-reserve.js";
import { type GroupPhases, hasNode, type Start } from "./group-phases.js";
import type { LocalGroups } from "./local-groups.js";

interface Parts {
  readonly clock: Clock;
  readonly root: Pick<Root, "warning">;
  readonly local: Pick<LocalGroups<StateMachine>, "isStopped">;
  readonly phases: Pick<GroupPhases, "enter" | "of" | "startsIn">;
  readonly reserve: Pick<DescriptorReserve, "isIntact">;
  /** Called when a group has been queued again. */
  readonly onQueued: () => void;
}

export class DescriptorWaitlist {
  readonly #parts: Parts;
  readonly #timers: Timers;
  readonly #nextPoll: Timer;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#timers = new Timers(parts.clock);
    this.#nextPoll = this.#timers.create();
  }

  add(start: Start): void {
    this.#parts.phases.enter(start.record.group, { ...start, is: "lacksDescriptors", failure: LACKS_DESCRIPTORS });
    this.#nextPoll.startIfIdle(RETRY_MICROS, () => this.#poll());
  }

  /** Warns of the groups that have begun to wait. If a waiting group has started, the next one is tried at once. */
  afterBatch(batch: readonly Start[]): void {
    const { root, phases } = this.#parts;
    const hasWaited = ({ failure }: Start): boolean => failure === LACKS_DESCRIPTORS;
    const added = batch
      .filter((start) => !hasWaited(start) && phases.of(start.record.group).is === "lacksDescriptors")
      .map(({ record }) => record);
    if (added.length > 0) root.warning(cannotStartText(added, LACKS_DESCRIPTORS));
    if (batch.some((start) => hasWaited(start) && hasNode(phases.of(start.record.group)))) this.#poll();
  }

  close(): void {
    this.#timers.stop();
  }

  /** Queues the group that has waited longest, if it might fit. */
  #poll(): void {
    const { local, phases, reserve, onQueued } = this.#parts;
    const [next] = phases.startsIn("lacksDescriptors");
    if (next === undefined || local.isStopped) return;
    this.#nextPoll.start(RETRY_MICROS, () => this.#poll());
    if (!reserve.isIntact) return;
    phases.enter(next.record.group, { ...next, is: "queued" });
    onQueued();
  }
}
