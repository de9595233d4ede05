/**
 * Runs many groups in one process, with a callback API that ../facade/raft-host.ts wraps in promises. Each group has its own term,
 * log, leader and members, but they share one directory, write-ahead log, transport and clock (process-resources.ts). Simultaneous
 * writes from a hundred groups therefore need one sync, and an idle group costs almost nothing (core/replication/quiescence.ts).
 *
 * Group 0 always exists, and every host is a member of it. Its state machine is the registry of the other groups (group-list.ts),
 * so creating or removing a group takes effect on all hosts. A host opens only the groups that it has a part in
 * (reconcile.ts), so adding hosts adds capacity.
 */

import type { Raft } from "../../core/raft.js";
import type { RaftStart } from "../../core/start.js";
import type { Index, Micros } from "../../core/types.js";
import type { NodeEvent } from "../api/node.js";
import type { NodeOptions } from "../api/options.js";
import type { StateMachine } from "../api/state-machine.js";
import { Group } from "../group/group.js";
import { submitRead } from "../group/requests.js";
import { GROUP } from "../log/group-log.js";
import type { Ports } from "../ports.js";
import { ProcessResources } from "../process/process-resources.js";
import { perform, runTask, together } from "../task.js";
import { Capacity } from "./capacity.js";
import { type HoldWeakly, holdStrongly } from "./foreign-nodes.js";
import { GroupCalls } from "./group-calls.js";
import { GroupCensus } from "./group-census.js";
import type { GroupRecord } from "./group-files.js";
import { GroupList } from "./group-list.js";
import { GroupLocator } from "./group-locator.js";
import { GroupPlacement } from "./group-placement.js";
import { GroupRestorer } from "./group-restorer.js";
import { GroupSurveys } from "./group-surveys.js";
import { HostReadiness } from "./host-readiness.js";
import { HostRemoval } from "./host-removal.js";
import { LeaderBalancer } from "./leader-balancer.js";
import { type HostedGroup, LocalGroups } from "./local-groups.js";
import { Reconciler } from "./reconciler.js";
import { RemovalConfirmations } from "./removal-confirmations.js";
import { SilenceWatch } from "./silence-watch.js";

/** Groups open and close a few at a time, or the host would fall silent, and its peers would take it for dead. */
const MAX_CONCURRENT = 128;
/** A closing host starts no further hand-over after this time, so that it exits within the usual grace periods. */
const HAND_OVERS_MICROS = 8_000_000;

export interface GroupHostOptions<Machine extends StateMachine> {
  /** The options for every group, including the names and addresses of the processes. */
  readonly node: NodeOptions;
  readonly newMachine: (group: string, id: number) => Machine;
  /** The heartbeat interval of an idle group. 0 disables quiescence. */
  readonly idleHeartbeatMicros: Micros;
  readonly maxGroups: number;
  readonly balanceLeaders?: boolean;
  readonly holdWeakly?: HoldWeakly | undefined;
  /** Lets tools substitute an instrumented core, which must behave like `Raft`. */
  readonly newRaft?: ((group: number, start: RaftStart) => Raft) | undefined;
}

/** @internal A process that hosts multiple groups, with a callback interface. */
export class GroupHost<Machine extends StateMachine> {
  readonly #options: GroupHostOptions<Machine>;
  readonly #ports: Ports;
  readonly #process: ProcessResources;
  /** Group 0. */
  readonly root: Group<GroupList>;
  readonly #local: LocalGroups<Machine>;
  readonly #reconciler: Reconciler<Machine>;
  readonly #calls: GroupCalls<Machine>;
  readonly #restorer: GroupRestorer<Machine>;
  readonly census = new GroupCensus();
  readonly #placement: GroupPlacement = new GroupPlacement(this, {
    reviewList: () => this.#reconciler.review(),
    keep: (node) => this.#local.foreign.keep(node),
  });
  readonly #confirmations: RemovalConfirmations = new RemovalConfirmations(this);
  readonly surveys: GroupSurveys = new GroupSurveys(this);
  readonly removal: HostRemoval = new HostRemoval(this, this.surveys);
  readonly locator: GroupLocator = new GroupLocator(this);
  #readiness: HostReadiness | null = null;
  /** A listener that sees every event of every group as it happens, for tools that run in the same thread. */
  onGroupEvent: ((record: GroupRecord, event: NodeEvent) => void) | null = null;

  constructor(options: GroupHostOptions<Machine>, ports: Ports) {
    this.#options = options;
    this.#ports = ports;
    this.#process = new ProcessResources(options.node, ports, {
      ...options,
      newWatch: (hostProcess) => new SilenceWatch(hostProcess),
      others: () => this.#reconciler.readGroups(),
      stoppedGroups: () => [...this.groups].filter(({ node }) => node.hasStopped).map(({ node }) => node.number),
      onNote: (from, note) =>
        note.kind === "removedThrough" ? this.#confirmations.received(from, note.index) : this.surveys.received(from, note),
      onNoSuchGroup: (from, group) => this.#confirmations.noSuchGroup(from, group),
      onStrayMessage: (group) => this.#reconciler.summon(group),
      onConnected: (name) => this.#confirmations.announceTo(name),
      onTick: () => {
        if (this.#local.isClosed) return;
        balancer?.tick();
        this.#confirmations.tick();
        this.locator.tick();
        this.#readiness?.tick();
      },
      onPinned: (group, bytes, why) =>
        this.root.warning(
          `the shared log has grown to ${(bytes / 2 ** 20).toFixed(1)} MiB and cannot be trimmed, because the entries of the stopped group "${this.#local.get(group)?.record.name ?? group}" cannot be read (${why}): fix the group's state machine and restart this host, or call host.removeGroup`,
        ),
    });
    const balancer: LeaderBalancer | null = options.balanceLeaders === true ? new LeaderBalancer(this, this.#process) : null;
    this.root = new Group(this.#process, {
      newMachine: () => new GroupList(),
      newRaft: options.newRaft?.bind(null, GROUP),
      host: this.#placement,
    });
    // The first group owns the log and the transport, so the other groups cannot outlive it.
    this.root.onFailure = (reason) => {
      for (const { node } of this.groups) node.fail(reason);
      for (const node of this.#local.foreign.all) node.fail(reason);
    };
    const { root, locator } = this;
    const local = new LocalGroups(this, (...group) => this.#newNode(...group), options.holdWeakly ?? holdStrongly);
    const [confirmations, capacity] = [this.#confirmations, new Capacity(this, options.maxGroups)];
    const onRemoved = (through: Index): void => confirmations.confirm(through);
    this.#local = local;
    this.#reconciler = new Reconciler({ root, local, hostProcess: this.#process, ports, onRemoved });
    this.#calls = new GroupCalls({ root, local, locator, confirmations, capacity });
    this.#restorer = new GroupRestorer(root, local, this.#calls, this.#reconciler);
  }

  #newNode(record: GroupRecord, isForeign: boolean): Group<Machine> {
    const { group: number, name, founding } = record;
    const newMachine = (): Machine => this.#options.newMachine(name, number);
    const newRaft = this.#options.newRaft?.bind(null, number);
    const host = this.#placement;
    const node = new Group<Machine>(this.#process, { number, name, founding, newMachine, newRaft, isForeign, host });
    node.proposals.meters.totals = this.census.commands;
    node.onEvent = (event) => this.onGroupEvent?.(record, event);
    node.onFailure = (reason) => {
      if (this.nodeOf(number) === node) this.root.warning(`group "${name}" has stopped on this node: ${reason}`);
    };
    return node;
  }

  open(done: (error: Error | null) => void): void {
    this.root.open((error) => {
      const known = [...this.groups];
      if (error !== null) {
        for (const { node } of known) node.close(() => undefined);
        return done(error);
      }
      const openings = known.map((hosted) => () => this.#local.open(hosted));
      // Only the list knows the groups that run elsewhere. A stale read waits until it has been replayed.
      const replay = () => perform((replayed) => submitRead(this.root, "stale", undefined, () => replayed(null)));
      runTask(() => together([replay, ...openings], MAX_CONCURRENT), done);
    });
  }

  /** The groups that this host has opened. */
  get groups(): Iterable<HostedGroup<Machine>> {
    return this.#local.all;
  }

  /** The other groups of the cluster. */
  get foreignGroups(): Iterable<GroupRecord> {
    return this.#local.foreignRecords();
  }

  /** The number of groups that this host knows. After a restart, the list can lag behind the open groups. */
  get size(): number {
    return Math.max(this.census.size, this.root.running?.runner.machine.size ?? 0);
  }

  get replicaCount(): number {
    return this.census.replicas.size + this.#reconciler.backlog;
  }

  get unstarted(): Iterable<GroupRecord> {
    return this.#reconciler.unstarted.values();
  }

  nodeOf(group: number): Group<Machine> | undefined {
    return this.#local.get(group)?.node;
  }

  find(name: string): HostedGroup<Machine> | null {
    return this.#local.find(name);
  }

  isOpening(through: Index): boolean {
    return this.#reconciler.isOpening(through);
  }

  /** The check starts with its first use. */
  get readiness(): HostReadiness {
    this.#readiness ??= new HostReadiness(this);
    return this.#readiness;
  }

  get isChecked(): boolean {
    return this.#readiness !== null;
  }

  readonly create: GroupCalls<Machine>["create"] = (...request) => this.#calls.create(...request);
  readonly remove: GroupCalls<Machine>["remove"] = (...request) => this.#calls.remove(...request);
  readonly locate: GroupCalls<Machine>["locate"] = (...request) => this.#calls.locate(...request);
  readonly restore: GroupRestorer<Machine>["restore"] = (...request) => this.#restorer.restore(...request);

  /** Closes all groups, transferring leadership first if requested, and then closes the shared resources. */
  close(done: () => void, handsOver = false): void {
    this.#ports.disk.waitForDescriptors?.(false);
    this.#local.close();
    let left = 2;
    const ended = (): void => {
      left -= 1;
      if (left === 0) this.root.close(done, handsOver);
    };
    const { clock } = this.#ports;
    for (const { node } of this.groups) node.isHostClosing = true;
    const until = clock.now() + HAND_OVERS_MICROS;
    const closings = [...this.groups].map(
      ({ node }) =>
        () =>
          perform((closed) => node.close(() => clock.setImmediate(() => closed(null)), handsOver && clock.now() < until)),
    );
    runTask(() => together(closings, handsOver ? MAX_CONCURRENT : closings.length), ended);
    // Unlock the directory only after all pending writes have finished.
    this.#reconciler.close(ended);
  }
}
