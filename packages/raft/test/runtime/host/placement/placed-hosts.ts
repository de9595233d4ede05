/** Virtual hosts with the option `placement`, and the calls of an operator. */
import type { Configuration, MemberId } from "../../../../src/core/index.js";
import type { RaftHostOptions } from "../../../../src/runtime/facade/raft-host.js";
import type { Group } from "../../../../src/runtime/group/group.js";
import { submitRead } from "../../../../src/runtime/group/requests.js";
import type { SavedState } from "../../../../src/runtime/group/snapshots/backup-file.js";
import { ownIdOf, placementOf } from "../../../../src/runtime/host/common/host-view.js";
import { votersOf } from "../../../../src/runtime/host/list/placement.js";
import type { PlacementStatus } from "../../../../src/runtime/host/placement/status.js";
import { memberName } from "../../../../src/runtime/member-id.js";
import { runTask } from "../../../../src/runtime/task.js";
import { Fleet } from "../fleet.js";
import { CHANGE, RecoveryWorld, restoreOn } from "../recovery-world.js";
import type { Ledger, VirtualHostsOptions } from "../virtual-hosts.js";

type Options = Partial<RaftHostOptions<Ledger>>;

/** A backup with the commands from 1 to `count`. */
export function backupWith(count: number): SavedState {
  const world = new RecoveryWorld("a");
  world.fill("a", "g", count);
  return world.finish(world.localBackup("a", "g"));
}

export function namesOf(ids: readonly MemberId[]): string {
  return ids.map(memberName).sort().join("");
}

export class PlacedHosts extends Fleet {
  /** Each host's own options, which apply from its next start. */
  readonly overrides: Map<string, Options>;
  readonly groups: string[] = [];

  /** Each letter of `names` and `standby` is a host. By default, groups have three replicas. */
  constructor(names: string, standby = "", given: VirtualHostsOptions = {}) {
    const overrides = new Map<string, Options>();
    super(names, 0, {
      ...given,
      standby: standby.split(""),
      options: { placement: { replicas: 3 }, snapshotLogEntries: 5, trailingEntries: 0, ...given.options },
      each: (name) => ({ ...given.each?.(name), ...overrides.get(name) }),
    });
    this.overrides = overrides;
  }

  /** Creates groups, and writes the command 1 to each. */
  populate(count: number, via = "a"): this {
    for (let left = count; left > 0; left -= 1) {
      const group = `g${this.groups.length}`;
      this.groups.push(group);
      this.create(via, group);
      this.until(`${group} has a leader`, () => this.leaderOf(group) !== null);
      this.write(this.leaderOf(group)?.options.id ?? "", group, 1);
    }
    return this;
  }

  restart(name: string, options: Options = {}): void {
    this.overrides.set(name, { ...this.overrides.get(name), ...options });
    if (this.at(name).clock.isAlive) this.kill(name);
    this.start(name);
    this.until(`${name} is open`, () => this.at(name).opened);
  }

  /** Restarts a host with an empty disk. */
  wipe(name: string): void {
    if (this.at(name).clock.isAlive) this.kill(name);
    this.at(name).virtualDisk = this.emptyDisk(name);
    this.restart(name, { join: true });
  }

  changeHosts({ add = "", remove = "" }, via = "a"): void {
    const added = add.split("").map((name) => ({ name, address: this.at(name).address }));
    this.until("group 0 has a leader", () => this.at(via).host.root.leader() !== null);
    this.result((done) => this.at(via).host.changeHosts({ kind: "members", add: added, remove: remove.split("") }, CHANGE, done));
  }

  /** Starts a retirement. Its `outcome` is undefined while the call is pending, and null after a success. */
  startRetiring(name: string, via = "a", timeoutMs?: number) {
    const call: { outcome?: Error | null } = {};
    this.at(via).host.retireCalls.retire(name, { timeoutMs, onProgress: null }, (error) =>
      Object.assign(call, { outcome: error }),
    );
    return call;
  }

  retire(name: string, via = "a", timeoutMs?: number): void {
    const call = this.startRetiring(name, via, timeoutMs);
    this.until(`${name} has retired`, () => call.outcome !== undefined, 200_000);
    if (call.outcome != null) throw call.outcome;
  }

  restore(via: string, group: string, state: SavedState): void {
    const outcomes: (Error | null)[] = [];
    runTask(
      () => restoreOn(this.at(via).host, group, state),
      (error) => outcomes.push(error),
    );
    this.until(`${group} is restored`, () => outcomes.length > 0, 200_000);
    if (outcomes[0] != null) throw outcomes[0];
    this.groups.push(group);
  }

  status(via = "a"): PlacementStatus {
    return this.at(via).host.placer.status() ?? this.complain(`${via} has no placement`);
  }

  /** Waits for newer announcements first. */
  settle(via = "a", limitMs = 200_000): void {
    for (const end = this.now + limitMs / 1000; ;) {
      this.run(1500);
      if (this.status(via).settled) return;
      if (this.now > end) throw new Error(`the groups have not settled: ${JSON.stringify(this.status(via))}`);
    }
  }

  idOf(name: string): MemberId {
    return ownIdOf(this.at(name).host.root) ?? "";
  }

  /** The running leader with the highest term. */
  leaderOf(group: string): Group<Ledger> | null {
    const leaders = this.hosts
      .flatMap(({ host, clock }) => (clock.isAlive ? (host.find(group)?.node ?? []) : []))
      .filter((node) => node.isUp && node.running?.raft.role === "leader");
    return leaders.sort((a, b) => (b.running?.raft.currentTerm ?? 0) - (a.running?.raft.currentTerm ?? 0))[0] ?? null;
  }

  configurationOf(group: string): Configuration {
    this.until(`${group} has a leader`, () => this.leaderOf(group) !== null);
    return this.leaderOf(group)?.running?.raft.configuration as Configuration;
  }

  votersOf(group: string): string {
    return namesOf(this.configurationOf(group).voters);
  }

  computedVotersOf(group: string, via = "a"): string {
    const placement = placementOf(this.at(via).host.root);
    return placement === null ? "" : namesOf(votersOf(placement, group));
  }

  /** The groups of which a host is a member. */
  groupsOn(name: string): readonly string[] {
    return this.groups.filter((group) => this.configurationOf(group).members.some((member) => member.name === name));
  }

  /** A linearizable read on the leader. */
  valuesOf(group: string): readonly number[] {
    this.configurationOf(group);
    const leader = this.leaderOf(group) as Group<Ledger>;
    return [...this.result<Ledger>((done) => submitRead(leader, "linearizable", 20_000, done)).commands.values()];
  }
}
