/**
 * Seeded disaster recovery on complete nodes with virtual ports. A cluster under load permanently loses its majority at a random
 * moment. It is recovered from one survivor, or restored from that survivor's backup, with power losses along the way. Writes
 * that only the lost members received may be lost. Everything that the survivor acknowledged or applied must remain.
 */
import { expect, test } from "vitest";
import { submitChange } from "../../../src/runtime/group/requests.js";
import { backUpDirectory, restoreBackup } from "../../../src/runtime/offline/backup.js";
import { type RecoveryMade, recoverDirectory } from "../../../src/runtime/offline/recover.js";
import type { Disk, Ports } from "../../../src/runtime/ports.js";
import { runTask, type Task } from "../../../src/runtime/task.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { VirtualDisk } from "../../../src/sim/ports/virtual-disk.js";
import { operationOf } from "../../sim/crash-points/record-machine.js";
import { addressOf } from "../../sim/crash-points/virtual-node.js";
import { VirtualCluster } from "../log/virtual-cluster.js";
import { SECOND } from "../virtual-world.js";

const SEEDS = 16;
const NEW = { name: "s", address: addressOf("s"), token: "", dropAfter: null };

class Disaster {
  readonly chance: SeededRandom;
  readonly cluster: VirtualCluster;
  readonly initialMembers: readonly string[];
  readonly virtualDisks = new Map<string, VirtualDisk>();

  constructor(seed: number) {
    this.chance = new SeededRandom(seed, 1);
    this.initialMembers = ["a", "b", "c", "d", "e"].slice(0, this.chance.pick([3, 5]) ?? 3);
    this.cluster = new VirtualCluster(this.initialMembers, seed);
  }

  virtualDisk(name: string): VirtualDisk {
    const known = this.virtualDisks.get(name);
    if (known !== undefined) return known;
    const random = new SeededRandom(this.chance.nextUint32(), 1);
    const made = new VirtualDisk({ scheduler: this.cluster.scheduler, random, location: `/${name}`, syncMicros: 2000 });
    this.virtualDisks.set(name, made);
    return made;
  }

  /** Proposes concurrent commands at random nodes, with occasional partitions, and stops at a random moment. */
  live(): void {
    const { chance, cluster, initialMembers } = this;
    for (const name of initialMembers) cluster.start(name, this.virtualDisk(name).mount());
    cluster.untilLeader();
    for (let round = chance.between(3, 12); round > 0; round -= 1) {
      const alone = chance.pick(initialMembers) ?? "";
      const others = chance.chance(400) ? initialMembers.filter((name) => name !== alone) : [];
      const mends = others.flatMap((name) => [
        cluster.network.cut(addressOf(alone), addressOf(name)),
        cluster.network.cut(addressOf(name), addressOf(alone)),
      ]);
      for (let count = chance.between(1, 20); count > 0; count -= 1) {
        cluster.propose(chance.pick(initialMembers) ?? "");
        cluster.run(chance.below(4000) / 1000);
      }
      cluster.run(chance.below(SECOND / 3) / 1000);
      for (const mend of mends) mend();
    }
  }

  /** The operations that this member has applied or stored durably, in order. It may have acknowledged any of them. */
  promisedBy(name: string): readonly number[] {
    const { raft, runner } = this.cluster.nodes.get(name)?.host.running ?? {};
    if (raft === undefined || runner === undefined) return [];
    const promised = [...runner.machine.operations];
    for (let index = raft.lastApplied + 1; index <= raft.durableIndex; index += 1) {
      const entry = raft.entryAt(index);
      if (entry?.type === "command") promised.push(operationOf(entry.data));
    }
    return promised;
  }

  losePower(name: string): void {
    this.cluster.kill(name);
    this.virtualDisk(name).powerLoss(this.chance);
  }

  /** Takes a full backup to a separate disk, and restores the new directory from it. */
  *restore(from: Disk, into: Disk, ports: Pick<Ports, "clock" | "random">, attempt: number): Task<null> {
    const shelf = this.virtualDisk("shelf").mount();
    const path = `${attempt}.backup`;
    yield* backUpDirectory(from, shelf, path, { uncommitted: true, takenAt: "2026-01-01T00:00:00Z" });
    yield* restoreBackup(shelf, path, into, ports, NEW);
    return null;
  }

  /** Retries until it succeeds, with up to three power losses at random moments. Returns the last attempt's result. */
  recover(survivor: string, byBackup: boolean): RecoveryMade | null {
    const { chance, cluster } = this;
    for (let losses = chance.below(4); ; losses -= 1) {
      const outcome: { made: RecoveryMade | null; error: Error | null; ended: boolean } = {
        made: null,
        error: null,
        ended: false,
      };
      const from = this.virtualDisk(survivor).mount();
      const into = this.virtualDisk("s").mount();
      const ports = { clock: new VirtualClock(cluster.scheduler), random: new SeededRandom(chance.nextUint32(), 1) };
      runTask<RecoveryMade | null>(
        () => (byBackup ? this.restore(from, into, ports, losses) : recoverDirectory(from, into, ports, NEW)),
        (error, made) => Object.assign(outcome, { made, error, ended: true }),
      );
      cluster.runUntil(() => outcome.ended, (losses > 0 ? chance.below(80_000) : 60 * SECOND) / 1000);
      // An attempt that finished before the power loss is not overwritten.
      if (outcome.error !== null && !outcome.error.message.includes("is not empty")) throw outcome.error;
      if (losses <= 0 && !outcome.ended) throw new Error("it does not come to an end");
      if (losses <= 0) return outcome.made;
      for (const name of [survivor, "s", "shelf"]) this.virtualDisk(name).powerLoss(chance);
    }
  }

  /** Adds two members with empty disks to the new cluster, and returns the outcome. */
  grow(): string | null {
    const { cluster } = this;
    for (const name of ["t", "u"]) cluster.start(name, this.virtualDisk(name).mount(), { initialMembers: ["s"], join: true });
    const host = cluster.nodes.get("s")?.host;
    if (host === undefined) throw new Error("s is down");
    const outcome: { said: string | null } = { said: null };
    const add = ["t", "u"].map((name) => ({ name, address: addressOf(name) }));
    const how = { expectedIndex: null, timeoutMs: 30_000, onProgress: null, untilCommitted: false };
    submitChange(host, { kind: "members", add }, how, (error) => {
      outcome.said = error?.message ?? "done";
    });
    cluster.runUntil(() => outcome.said !== null, 40_000);
    return outcome.said;
  }
}

test("a cluster that is recovered from any survivor has everything that the survivor acknowledged, and keeps working", () => {
  const seen = { mayBeLost: 0, keptUnknown: 0, finishedBefore: 0 };
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const disaster = new Disaster(seed);
    const { cluster, chance, initialMembers } = disaster;
    disaster.live();
    const survivor = chance.pick(initialMembers) ?? "";
    const promised = disaster.promisedBy(survivor);
    const acknowledged = [...cluster.acknowledged];
    const proposed = cluster.operation;
    for (const name of initialMembers) disaster.losePower(name);
    const byBackup = seed % 3 === 0;
    const made = disaster.recover(survivor, byBackup);
    if (made === null && !byBackup) seen.finishedBefore += 1;
    else if (made !== null && made.plan.keptUnknown !== null) seen.keptUnknown += 1;

    const alone = { initialMembers: ["s"], join: true };
    cluster.start("s", disaster.virtualDisk("s").mount(), alone);
    cluster.untilLeader(["s"]);
    const kept = [...cluster.operationsOf("s")];
    expect(kept.slice(0, promised.length), `seed ${seed}`).toEqual(promised);
    expect(new Set(kept).size).toBe(kept.length);
    expect(Math.max(0, ...kept)).toBeLessThanOrEqual(proposed);
    // Only writes that the survivor never received may be lost.
    const lost = acknowledged.filter((operation) => !kept.includes(operation));
    expect(lost.filter((operation) => promised.includes(operation))).toEqual([]);
    seen.mayBeLost += lost.length;

    expect(disaster.grow()).toBe("done");
    cluster.write("s", 5);
    // A lost member returns. It does not belong to the new cluster, and has no effect.
    const old = initialMembers.filter((name) => name !== survivor);
    for (const name of old) cluster.start(name, disaster.virtualDisk(name).mount());
    cluster.run(2000);
    disaster.losePower("s");
    const next = cluster.untilLeader(["t", "u"]);
    cluster.write(next, 3);
    cluster.start("s", disaster.virtualDisk("s").mount(), alone);
    cluster.untilEqual(["s", "t", "u"]);
    const whole = cluster.operationsOf("s");
    expect(whole.slice(0, kept.length)).toEqual(kept);
    expect(whole.length).toBe(kept.length + 8);
    for (const name of ["t", "u"]) expect(cluster.operationsOf(name)).toEqual(whole);
  }
  // Check that the seeds exercised the cases of interest.
  for (const [what, count] of Object.entries(seen)) expect(count, what).toBeGreaterThan(0);
}, 120_000);
