/** Carries out an action. An action that does not apply, such as crashing a node that is down, has no effect. */
import type { Action } from "../model/actions.js";
import { SLOW_SYNC_MICROS } from "../model/limits.js";
import { SeededRandom } from "./raft.js";
import { changeMembers, read, snapshot, transfer, write } from "./requests.js";
import type { Sandbox } from "./sandbox.js";
import { mentionsOf } from "./words.js";

/** Makes a power loss keep the first half of the unsynced data. */
class Halfway extends SeededRandom {
  override below(limit: number): number {
    return Math.floor(limit / 2);
  }
}

export function perform(sandbox: Sandbox, action: Action): void {
  const { kind, target } = action;
  const { wires } = sandbox;
  switch (kind) {
    case "partition": {
      const side = [...new Set(target)];
      wires.setPartition(side);
      return injected(sandbox, null, `The network cut off ${mentionsOf(side)}`, "Messages between the two sides are lost.");
    }
    case "heal":
      wires.setPartition([]);
      return injected(sandbox, null, "The network healed", "All nodes can reach each other again.");
    case "drop": {
      const flight = wires.drop(Number(target));
      if (flight === null) return;
      const title = `${flight.message.type} from ‹${flight.from}› to ‹${flight.to}› was dropped`;
      return injected(sandbox, flight.to, title, "Raft tolerates lost messages, because timers trigger retries.");
    }
    case "add":
      return changeMembers(sandbox, [target], []);
    default:
      if (sandbox.present.has(target)) performOnNode(sandbox, action);
  }
}

function performOnNode(sandbox: Sandbox, { kind, target: name }: Action): void {
  const { cluster } = sandbox;
  const node = sandbox.node(name);
  const { instance, virtualDisk } = node;
  switch (kind) {
    case "write":
      return void write(sandbox, name);
    case "read":
    case "staleRead":
      return void read(sandbox, name, kind === "read" ? "linearizable" : "stale");
    case "snapshot":
      return snapshot(sandbox, name);
    case "transfer":
      return transfer(sandbox, name);
    case "remove":
      return changeMembers(sandbox, [], [name]);
    case "crash":
      if (instance === null) return;
      injected(sandbox, name, `‹${name}› crashed`, "Its process was killed. Everything that it had written to disk survives.");
      return cluster.kill(node);
    case "powerOff":
      if (instance === null) return;
      injected(
        sandbox,
        name,
        `‹${name}› lost power`,
        "A write that was not yet synced reaches the disk only in part. Unlike after a crash, its peers get no response at all.",
      );
      sandbox.wires.unpowered.add(name);
      cluster.kill(node);
      return virtualDisk.powerLoss(new Halfway(0), { keepPerMille: 0, torn: true, garbles: false });
    case "restart":
      if (instance !== null) return;
      injected(sandbox, name, `‹${name}› is restarting`, "A new process opens the same disk.");
      return cluster.start(node);
    case "pause":
      if (instance?.clock.isPaused !== false) return;
      injected(
        sandbox,
        name,
        `‹${name}› was paused`,
        "As in a long garbage collection, time passes but the process does nothing.",
      );
      return instance.clock.pause();
    case "resume":
      if (instance?.clock.isPaused !== true) return;
      injected(sandbox, name, `‹${name}› resumed`, "It now handles the timers and messages that were waiting.");
      return instance.clock.resume();
    case "timeout": {
      const deadline = sandbox.raftOf(name)?.electionDeadline ?? null;
      if (instance === null || deadline === null) return;
      injected(sandbox, name, `‹${name}›'s clock jumped ahead`, "The jump is just long enough for its election timer to expire.");
      return instance.clock.jump(Math.max(0, deadline - instance.clock.now()));
    }
    case "slowDisk":
      virtualDisk.faults.extraSyncMicros = SLOW_SYNC_MICROS;
      return injected(sandbox, name, `‹${name}›'s disk became slow`, `Every sync takes ${SLOW_SYNC_MICROS / 1000} ms longer.`);
    case "fastDisk":
      virtualDisk.repair();
      return injected(sandbox, name, `‹${name}›'s disk is fast again`, "A sync takes about a millisecond.");
    default:
      return;
  }
}

function injected(sandbox: Sandbox, node: string | null, title: string, why: string): void {
  sandbox.record(node, { title, why, rule: null, tone: "accent" });
  sandbox.marks.push({ at: sandbox.now, term: null });
}
