/** Hosts whose former members close their groups. A test that uses them must restore the mocks afterwards. */
import { vi } from "vitest";
import type { Message } from "../../../src/core/index.js";
import { placementOf } from "../../../src/runtime/host/common/host-view.js";
import { Exclusions } from "../../../src/runtime/host/lifecycle/exclusions.js";
import type { StoredTombstone } from "../../../src/runtime/host/lifecycle/group-files.js";
import { Mover } from "../../../src/runtime/host/placement/mover.js";
import { Placer } from "../../../src/runtime/host/placement/placer.js";
import { encodeMessage } from "../../../src/runtime/wire/messages.js";
import { RecoveryWorld } from "./recovery-world.js";
import { commandOf } from "./virtual-hosts.js";

export const KINDS = [
  ["in memory", null],
  ["on disk", (_group: string, id: number) => `${id}`],
] as const;
export type PathOf = ((group: string, id: number) => string) | null;

/** About one segment for each write. */
export const LARGE = 50_000;
/** A command that is easy to find in a file. */
export const SENTINEL = 0x7a6b5c4d;
/** A heartbeat that a deposed leader sent long ago. */
export const OLD_HEARTBEAT: Message = { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false };

/** Placement is recorded, but the test chooses and moves the voters, in ways that the cluster would refuse or undo. */
export class MovingWorld extends RecoveryWorld {
  constructor(names: string, pathOf: PathOf = null, isPlaced = true) {
    vi.spyOn(Mover.prototype, "tick").mockReturnValue();
    vi.spyOn(Placer.prototype, "isOn", "get").mockReturnValue(false);
    vi.spyOn(Placer.prototype, "initialVotersOf").mockReturnValue(null);
    super(names, pathOf, false, isPlaced ? { placement: { replicas: 1 }, balanceLeaders: false } : {});
    if (isPlaced) this.until("placement is recorded", () => this.hosts.every(({ host }) => placementOf(host.root) !== null));
  }

  /** Creates group g with 12 values on the hosts `from`, and moves it to the hosts `to`. */
  fillAndMove(from: string, to: string): void {
    this.fill(from.charAt(0), "g", 12, from.split(""));
    this.changeGroup(from.charAt(0), "g", { add: to });
    this.changeGroup(to.charAt(0), "g", { remove: from });
  }

  isOpen(name: string): boolean {
    return [...this.at(name).host.groups].some(({ record }) => record.name === "g");
  }

  awaitClosed(names: string): void {
    this.until(`${names} have closed the group`, () => names.split("").every((name) => !this.isOpen(name)));
    this.run(500);
  }

  isDeleted(name: string): boolean {
    return (this.at(name).host.find("g")?.node.tombstone as StoredTombstone | null)?.data === "deleted";
  }

  awaitDeleted(names: string): void {
    this.until(`${names} have deleted the group`, () => names.split("").every((name) => this.isDeleted(name)), 60_000);
  }

  send(from: string, to: string, message: Message): void {
    this.deliver(from, to, encodeMessage(this.node(to, "g").number, message));
  }

  /** Reopens the group without repairing anything that the host may have forgotten. */
  reopen(from: string, to: string): void {
    this.send(from, to, OLD_HEARTBEAT);
    this.until(`${to} has reopened the group`, () => this.node(to, "g").running !== null);
  }

  promisesOf(name: string): unknown {
    const raft = this.node(name, "g").running?.raft;
    return [raft?.currentTerm, raft?.votedFor, raft?.lastLogIndex, raft?.termAt(raft.lastLogIndex)];
  }

  /** Corrupts the entry with the command `SENTINEL`. */
  damageMarked(name: string): void {
    for (const path of this.filesOf(name, /\.segment$/))
      this.at(name).virtualDisk.damage(path, (bytes) => {
        const at = Buffer.from(bytes).indexOf(commandOf(SENTINEL));
        if (at !== -1) bytes[at] = 0;
      });
  }

  filesOf(name: string, pattern: RegExp): readonly string[] {
    return this.at(name).virtualDisk.paths.filter((path) => pattern.test(path));
  }
}

/** Former members keep their data, as they do while the group has no leader. */
export class PlacedWorld extends MovingWorld {
  constructor(...settings: ConstructorParameters<typeof MovingWorld>) {
    vi.spyOn(Exclusions.prototype, "tick").mockReturnValue();
    super(...settings);
  }
}

export function closedOnA(pathOf: PathOf = null): { world: PlacedWorld; promised: unknown } {
  const world = new PlacedWorld("ab", pathOf);
  world.fillAndMove("a", "b");
  world.run(3000);
  const promised = world.promisesOf("a");
  world.awaitClosed("a");
  return { world, promised };
}
