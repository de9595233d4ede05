/**
 * An operator who uses the commands of the guides in a random order, and who may be wrong about the quorum. The promises are:
 *
 * - Only one cluster acknowledges writes. A new one replaces it only while the operator wants that, and never while the old one
 *   works within sight of the command's endpoints or of the starting replica.
 * - A directory that was replaced or blocked never serves again.
 * - An acknowledged write vanishes only if it had not reached the directory from which the operator chose to continue.
 * - After a crash, the next start finds either the whole old member or the whole new one.
 *
 * Each command is checked against a crash before every one of its steps, on a copy of the disk. Some commands then really crash.
 */

import { Refusal } from "../../../../src/runtime/api/refusal.js";
import { ifThere } from "../../../../src/runtime/log/read.js";
import { backUpDirectory, restoreBackup } from "../../../../src/runtime/offline/backup.js";
import { checkLeaderless, prepareRecovery, scanForRecovery } from "../../../../src/runtime/offline/in-place.js";
import { planRecovery, type RecoveryRequest, recoverDirectory } from "../../../../src/runtime/offline/recover.js";
import { perform, runTask, type Task } from "../../../../src/runtime/task.js";
import { SeededRandom } from "../../../../src/sim/ports/random.js";
import { runSync, STOPPED_CLOCK } from "../../../sim/crash-points/run-sync.js";
import { afterStart, clusterOf, type Host, Hosts, scan } from "./hosts.js";
import { type MemoryTree, Process } from "./memory-tree.js";

const MINUTE_MS = 60_000;
const EPISODES = 3;

/** What the operator knows about a host's directory. */
interface Knowledge {
  /** The recovery in place that the operator wants. It is uncertain if its command crashed. */
  intent: { readonly atMs: number; readonly end: string; readonly isCertain: boolean } | null;
  isBlocked: boolean;
  /** The writes that the directory's member has applied. */
  applied: readonly number[];
}

/** What can make an operator think of a recovery, and what can happen between its preparation and the restart. */
const FAULTS = ["stop", "stopOthers", "stopOthers", "loseOthers", "partition"] as const;
const INTERVENING_ACTIONS = [
  "cancel",
  "cancel",
  "wait",
  "wait",
  "resume",
  "resume",
  "recover",
  "recover",
  "restore",
  "prepare",
  "start",
] as const;
type Action = (typeof FAULTS | typeof INTERVENING_ACTIONS)[number];

function check(condition: boolean, message: string): void {
  if (!condition) throw new Error(message);
}

export class Operator {
  /** The actions and their results. */
  readonly trace: string[] = [];
  readonly #random: SeededRandom;
  readonly #hosts: Hosts;
  readonly #knowledge = new Map<Host, Knowledge>();
  /** The only cluster that may acknowledge writes, and the writes that it must have. */
  #cluster: string | null;
  #acknowledged: number[] = [];
  /** The hosts that acknowledged a write after the latest action. */
  #working: readonly Host[] = [];

  constructor(seed: number) {
    this.#random = new SeededRandom(seed, 1);
    this.#hosts = new Hosts(seed);
    this.#cluster = clusterOf(scan(this.#anyHost().tree));
  }

  /** Throws if a promise is broken. */
  run(): void {
    const some = (actions: readonly Action[], min: number, max: number): Action[] =>
      Array.from({ length: this.#random.between(min, max) }, () => this.#random.pick(actions) as Action);
    for (let episode = 0; episode < EPISODES; episode += 1) {
      const host = this.#anyHost(this.#working.length > 0 ? this.#working : this.#hosts.all);
      const actions: Action[] = [
        ...some(FAULTS, 1, 2),
        "prepare",
        ...some(INTERVENING_ACTIONS, 0, 3),
        "start",
        ...some(INTERVENING_ACTIONS, 0, 1),
      ];
      for (const action of actions) this.#act(action, this.#random.chance(900) ? host : this.#anyHost());
      // Supervisors restart everything, and the operator then reuses the blocked volumes.
      this.#hosts.isolate(null);
      for (const each of this.#hosts.all) {
        if (each.running === null) this.#start(each, false);
        if (!this.#knowledgeOf(each).isBlocked || this.#random.chance(300)) continue;
        this.#wipe(each);
        this.#start(each, false);
      }
      this.#write();
    }
  }

  /** Like `run`, with the given actions on one host. */
  play(actions: readonly Action[]): void {
    const host = this.#anyHost();
    for (const action of actions) this.#act(action, host);
    this.#write();
  }

  #act(action: Action, host: Host): void {
    this.#write();
    this.trace.push(`${action} ${host.address}`);
    const others = this.#hosts.all.filter((other) => other !== host);
    const actions: Record<Action, () => void> = {
      prepare: () => this.#prepare(host),
      start: () => this.#start(host, true),
      cancel: () => this.#cancel(host),
      wait: () => {
        this.#hosts.wallMs += (this.#random.pick([14, 16, 16, 1440]) ?? 0) * MINUTE_MS;
      },
      recover: () => this.#rebuildElsewhere(host, "recover"),
      restore: () => this.#rebuildElsewhere(host, "restore"),
      stop: () => this.#hosts.kill(host),
      stopOthers: () => {
        for (const other of others) this.#hosts.kill(other);
      },
      loseOthers: () => {
        for (const other of others) this.#wipe(other);
      },
      partition: () => this.#hosts.isolate(host),
      resume: () => {
        this.#hosts.isolate(null);
        for (const other of others) if (other.running === null) this.#start(other, false);
      },
    };
    actions[action]();
  }

  #anyHost(among = this.#hosts.all): Host {
    return this.#random.pick(among) as Host;
  }

  #knowledgeOf(host: Host): Knowledge {
    const known = this.#knowledge.get(host) ?? { intent: null, isBlocked: false, applied: [] };
    this.#knowledge.set(host, known);
    return known;
  }

  #wipe(host: Host): void {
    this.#hosts.kill(host);
    host.tree = this.#hosts.emptyTree();
    this.#knowledge.delete(host);
  }

  /** Clients write through every host. */
  #write(): void {
    this.#hosts.settle();
    this.#working = this.#hosts.all.filter((host) => {
      const number = this.#hosts.write(host);
      const view = this.#hosts.viewOf(host);
      if (number === null || view === null) return false;
      check(view.clusterId === this.#cluster, `two clusters: ${host.address} acknowledged a write in a replaced cluster`);
      const lost = this.#acknowledged.filter((each) => !view.numbers.includes(each));
      check(lost.length === 0, `${host.address} lacks the acknowledged writes ${lost.join(", ")}`);
      this.#acknowledged.push(number);
      return true;
    });
    for (const host of this.#hosts.all) {
      const known = this.#knowledgeOf(host);
      known.applied = [...new Set([...known.applied, ...(this.#hosts.viewOf(host)?.numbers ?? [])])];
    }
  }

  /** A process that has `examine` check a crash before each of its steps, and that may die at one of its first `steps`. */
  #process(steps: number, examine: (imageOf: (tree: MemoryTree) => MemoryTree) => void): Process {
    const process = new Process();
    let stepsLeft = this.#random.chance(350) ? this.#random.between(1, steps) : Number.POSITIVE_INFINITY;
    process.beforeStep = () => {
      const powerLoss = this.#random.chance(600) ? this.#random : null;
      examine((tree) => tree.image(powerLoss));
      stepsLeft -= 1;
      if (steps > 0 && stepsLeft <= 0) process.isAlive = false;
    };
    return process;
  }

  #command(body: () => Task<unknown>): "done" | "refused" | "crashed" {
    const errors: (Error | null)[] = [];
    runTask(body, (error) => errors.push(error));
    const [error] = errors;
    if (error != null && !(error instanceof Refusal)) throw error;
    const result = error === undefined ? "crashed" : error === null ? "done" : "refused";
    this.trace.push(`  ${result}${error == null ? "" : `: ${error.message}`}`);
    return result;
  }

  /** Half of the crashes are power losses, which also end the host's replica. */
  #afterCrash(host: Host): void {
    if (this.#random.chance(500)) return;
    this.#hosts.kill(host);
    host.tree = host.tree.image(this.#random);
  }

  #request(name: string): RecoveryRequest {
    return { name, address: "unknown:1", token: `after-${this.trace.length}`, dropAfter: null };
  }

  get #ports() {
    return { clock: STOPPED_CLOCK, random: this.#random };
  }

  /** `quorate recover --in-place`, with or without the other servers in `--endpoints`. */
  #prepare(host: Host): void {
    const known = this.#knowledgeOf(host);
    const before = scan(host.tree);
    const endpoints = this.#random.chance(600) ? this.#hosts.all : [host];
    const statuses = endpoints.flatMap((each) => {
      const view = this.#hosts.viewOf(each);
      return view === null ? [] : [{ endpoint: each.address, clusterId: view.clusterId.slice(0, 16), hasLeader: view.hasLeader }];
    });
    const isWorking = clusterOf(before) === this.#cluster && this.#working.some((each) => endpoints.includes(each));
    const process = this.#process(60, (imageOf) => {
      const found = afterStart(imageOf(host.tree));
      check(found.blocked === null && found.last.index >= before.last.index, "a crash of the command harms the directory");
    });
    const [disk, ports, request] = [host.tree.mount(process), this.#ports, this.#request(before.owner?.name ?? "")];
    const result = this.#command(function* () {
      const found = yield* scanForRecovery(disk);
      planRecovery(found, request);
      if (found.owner !== null) yield* checkLeaderless(disk, found.owner, statuses);
      yield* prepareRecovery(disk, ports, request);
    });
    if (result === "done") {
      check(!known.isBlocked, "a blocked directory was prepared");
      check(!isWorking, "two clusters: a recovery was prepared although one of the endpoints acknowledges writes");
    }
    if (result === "refused") {
      if (isWorking && before.blocked === null) known.intent = null;
      return;
    }
    known.intent = { atMs: this.#hosts.wallMs, end: JSON.stringify(before.last), isCertain: result === "done" };
    if (result === "crashed") this.#afterCrash(host);
  }

  #cancel(host: Host): void {
    const disk = host.tree.mount();
    if (runSync(() => ifThere(perform((done) => disk.remove("new-cluster/old-end", done)))) === null) return;
    runSync(() => perform((done) => disk.syncDirectory("new-cluster", done)));
    this.#knowledgeOf(host).intent = null;
  }

  /** Why the directory must not become a new cluster now, or null if it may. */
  #reasonNotToRecover(host: Host): string | null {
    const { intent, isBlocked } = this.#knowledgeOf(host);
    if (isBlocked) return "the directory is blocked";
    if (intent === null) return "the operator does not want a recovery";
    if (this.#hosts.wallMs - intent.atMs >= 15 * MINUTE_MS) return "the recovery has expired";
    if (intent.end !== JSON.stringify(scan(host.tree).last)) return "its log has changed";
    return null;
  }

  #start(host: Host, mayCrash: boolean): void {
    const known = this.#knowledgeOf(host);
    // The others may lose their quorum with this replica, and must have noticed that.
    this.#hosts.kill(host);
    this.#write();
    const before = afterStart(host.tree.image(), "only a committed swap counts");
    const rival = this.#working.find((other) => this.#hosts.reaches(host, other));
    const reason = this.#reasonNotToRecover(host) ?? (rival === undefined ? null : `${rival.address} acknowledges writes`);
    const process = this.#process(mayCrash ? 30 : 0, (imageOf) => {
      // The next start would see the same replicas.
      const found = afterStart(imageOf(host.tree), rival === undefined ? null : "there is a leader");
      check(known.isBlocked === (found.blocked !== null), `after a crash, the marker is ${found.blocked}`);
      check(reason === null || clusterOf(found) === clusterOf(before), `two clusters: it recovers although ${reason}`);
      check(found.last.index >= before.last.index, "a crash of the start loses entries");
    });
    const outcome = this.#hosts.finish(host, process);
    this.trace.push(`  ${host.address} starts: ${outcome === undefined ? "crashed" : JSON.stringify(outcome)}`);
    if (outcome === undefined) this.#afterCrash(host);
    if (clusterOf(afterStart(host.tree.image(), "only a committed swap counts")) !== clusterOf(before)) {
      check(reason === null, `two clusters: ${host.address} has recovered although ${reason}`);
      this.#continueFrom(host, known.applied);
    } else if (outcome !== undefined) {
      check(reason !== null || known.intent?.isCertain !== true, `a valid recovery was dropped: ${JSON.stringify(outcome)}`);
    }
    if (outcome === undefined) return;
    known.intent = null;
    const error = this.#hosts.open(host);
    if (known.isBlocked) check(error?.message.includes("must not be started") === true, "a blocked directory has started");
    else if (error !== null) throw error;
  }

  /** `quorate recover` into another directory, or a backup and its restore. The result runs on another host. */
  #rebuildElsewhere(source: Host, command: "recover" | "restore"): void {
    for (const host of this.#hosts.all) this.#hosts.kill(host);
    const backups = this.#hosts.emptyTree().mount();
    const [ports, request] = [this.#ports, this.#request("new")];
    const backUp = () => backUpDirectory(source.tree.mount(), backups, "backup", { takenAt: "now", uncommitted: true });
    if (command === "restore" && this.#command(backUp) === "refused") return;
    const target: Host = { address: "", tree: this.#hosts.emptyTree(), running: null };
    const canStart = (tree: MemoryTree): boolean => tree.has("identity") && afterStart(tree).blocked === null;
    // An interrupted command is run again.
    while (!canStart(target.tree)) {
      const process = this.#process(60, (imageOf) => {
        if (!canStart(imageOf(target.tree)) || command === "restore") return;
        check(!canStart(imageOf(source.tree)), "two clusters: after a crash, both directories can start");
      });
      const [from, to] = [source.tree.mount(process), target.tree.mount(process)];
      const result = this.#command(() =>
        command === "recover" ? recoverDirectory(from, to, ports, request) : restoreBackup(backups, "backup", to, ports, request),
      );
      if (result === "refused") return;
      if (result === "crashed") for (const host of [source, target]) this.#afterCrash(host);
      process.isAlive = false;
    }
    const known = this.#knowledgeOf(source);
    known.isBlocked ||= command === "recover";
    const successor = this.#anyHost(this.#hosts.all.filter((host) => host !== source));
    this.#wipe(successor);
    successor.tree = target.tree;
    this.#continueFrom(successor, known.applied);
    this.#start(successor, false);
  }

  /**
   * Accepts a new cluster, which must have the given writes, and retires the old one. The operator leaves blocked directories alone,
   * and may forget one survivor that has no quorum by itself.
   */
  #continueFrom(successor: Host, writes: readonly number[]): void {
    this.#cluster = clusterOf(afterStart(successor.tree.image()));
    this.#acknowledged = this.#acknowledged.filter((number) => writes.includes(number));
    Object.assign(this.#knowledgeOf(successor), { intent: null, applied: writes });
    const survivors = this.#hosts.all.filter((host) => host !== successor && !this.#knowledgeOf(host).isBlocked);
    const forgotten = this.#random.chance(600) ? this.#anyHost(survivors) : null;
    for (const host of survivors) {
      const { configurations } = afterStart(host.tree.image(), "only a committed swap counts");
      if (host !== forgotten || configurations.at(-1)?.configuration.voters.length === 1) this.#wipe(host);
    }
  }
}
