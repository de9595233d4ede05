/**
 * Accounts on placed hosts pay each other, by commands and timers, through a series of episodes in random order. The promises:
 *
 * 1. Each payment is credited once and in order, even if its sender is down, or its handler fails, for longer than `keyMs`.
 * 2. Each backup that reports success has the payments that were acknowledged before it, and restores to books that balance.
 * 3. A backup that is killed, at whichever step, holds nothing 30 s later.
 */
import assert from "node:assert/strict";
import { RaftError } from "../../../src/index.js";
import { MANIFEST, type Manifest } from "../../../src/runtime/host/backups/manifest.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import type { Files, Pending } from "../../runtime/host/backup-world.js";
import { BankWorld, type Handler, KEY_MS, shardOf } from "../../runtime/host/bank-world.js";
import { HostFaults } from "./host-faults.js";
import { pick } from "./host-plan.js";

export const COUNTED = [
  "redelivered",
  "deposedHandler",
  "moved",
  "backupUnderFaults",
  "backupRepeated",
  "killedWhileHeld",
  "longOutage",
  "longRestore",
] as const;

const HOSTS = Array.from("abcde");
const GROUPED = "old";
const ACCOUNTS = [GROUPED, ...Array.from({ length: 10 }, (_, index) => `n${index}`)];
/** By then, a key that nothing has kept has been swept. */
const LONG_MS = 1.5 * KEY_MS;
/** A backup of this cluster sends about this many chunks. */
const CHUNKS = 18;

interface Backup {
  readonly files: Files;
  /** The number of the latest acknowledged payment, by sender and recipient, when it began. */
  readonly acknowledged: ReadonlyMap<string, number>;
  readonly epochMs: number;
  /** A group whose restore fails at first, although one of its messages has been applied. */
  readonly late?: string;
}

export class RandomMessages {
  readonly reached = new Set<(typeof COUNTED)[number]>();
  readonly timeline: string[] = [];
  readonly #seed: number;
  readonly #random: SeededRandom;
  readonly #world: BankWorld;
  readonly #faults: HostFaults;
  readonly #acknowledged = new Map<string, number>();
  readonly #backups: Backup[] = [];
  /** The handlers of the senders that an episode has singled out. */
  readonly #special = new Map<string, Handler>();
  #failure: Error | null = null;

  constructor(seed: number) {
    this.#seed = seed;
    this.#random = new SeededRandom(seed);
    this.#world = new BankWorld(HOSTS.join(""), { standby: "f", seed });
    this.#faults = new HostFaults(this.#world, (_kind, text) => this.#note(text));
    this.#world.handler = (from, ...rest) => (this.#special.get(from) ?? this.#unreliable)(from, ...rest);
  }

  /** Throws if a promise is broken. */
  async run(): Promise<void> {
    using world = this.#world;
    await world.openGrouped(GROUPED);
    // The other accounts, and perhaps some shards, are created on the way.
    await world.settled(Promise.all(ACCOUNTS.slice(1, 4).map((name) => world.accounts(name).open())));
    const episodes = [
      () => this.#backUpUnderFaults(),
      () => this.#backUpUnderFaults(),
      () => this.#backUpWithLapses(),
      () => this.#killBackup(1 + (this.#seed % CHUNKS)),
      () => this.#addHost(),
      this.#seed % 2 === 0 ? () => this.#loseSender() : () => this.#failHandler(),
    ];
    while (episodes.length > 0) {
      await episodes.splice(this.#random.below(episodes.length), 1)[0]?.();
      await this.#recover();
    }
    for (const [index, backup] of this.#backups.entries()) await this.#restore(backup, index);
  }

  // ---- Payments ----

  /** It is slow or fails at times, before or after it has delivered its message. */
  readonly #unreliable: Handler = async (from, deliver, sleep) => {
    const [random, world] = [this.#random, this.#world];
    const group = from === GROUPED ? `account/${from}` : shardOf(from);
    const leader = world.leaderOf(group);
    if (random.chance(200)) await sleep(random.below(1500));
    if (world.leaderOf(group) !== leader) this.reached.add("deposedHandler");
    await deliver();
    if (random.chance(100)) await sleep(random.below(500));
    if (!random.chance(100)) return;
    this.reached.add("redelivered");
    throw new Error("the handler has failed after its call");
  };

  #pay(from = pick(this.#random, ACCOUNTS), to = pick(this.#random, ACCOUNTS)): void {
    const random = this.#random;
    const [account, amount] = [this.#world.accountsOn(pick(random, HOSTS))?.(from), random.between(1, 100)];
    const acknowledge = (number: number): void =>
      void this.#acknowledged.set(`${from} ${to}`, Math.max(number, this.#acknowledged.get(`${from} ${to}`) ?? 0));
    const call = random.chance(300)
      ? account?.payLater(to, amount, random.below(2000))
      : account?.pay(to, amount).then(acknowledge);
    call?.catch((error: unknown) => {
      if (!(error instanceof RaftError)) this.#failure ??= error as Error;
    });
  }

  async #trade(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 40) {
      this.#pay();
      await this.#world.pass(40);
      if (this.#failure !== null) throw this.#failure;
    }
  }

  async #recover(): Promise<void> {
    const world = this.#world;
    this.#note("the faults end");
    [world.onChunk, world.onProgress] = [undefined, undefined];
    world.lags.clear();
    this.#special.clear();
    this.#faults.heal();
    this.#faults.startAll();
    for (let left = 100; left > 0 && HOSTS.some((name) => world.accountsOn(name) === undefined); left -= 1) {
      this.#faults.startAll();
      await world.pass(200);
    }
    checkHas(await world.audit(), this.#acknowledged);
  }

  // ---- Episodes ----

  #strike(): void {
    const [random, faults, host] = [this.#random, this.#faults, pick(this.#random, HOSTS)];
    const isAllUp = HOSTS.every((name) => this.#world.at(name).opened);
    pick(random, [
      () => faults.kill(host),
      () => faults.losePower(host, random),
      () => faults.close(host, random),
      () => faults.pause(host, random),
      () => faults.reset(host, random),
      () => faults.isolate(host, random),
      () => faults.split([host, pick(random, HOSTS)], random),
      ...Array.from({ length: isAllUp ? 0 : 10 }, () => () => faults.startAll()),
    ])();
  }

  /** The hosts take their steps at different times, as they would with groups of different sizes. */
  #beginBackup(): { readonly via: string; readonly pending: Pending<unknown>; readonly keep: (late?: string) => boolean } {
    const [random, world] = [this.#random, this.#world];
    const via = pick(
      random,
      HOSTS.filter((name) => world.accountsOn(name) !== undefined),
    );
    for (const { name } of world.hosts) world.lags.set(name, random.chance(500) ? 0 : random.below(600));
    const acknowledged = new Map(this.#acknowledged);
    this.#note(`a backup begins on ${via}`);
    const pending = world.with(new Map()).beginBackup(via);
    const keep = (late?: string): boolean => {
      this.#note(`the backup: ${pending.error === null ? "done" : (pending.error?.message ?? "its host has died")}`);
      // A backup whose host has died may have finished.
      const { files } = world;
      const isComplete = (files.get(MANIFEST)?.length ?? 0) > 0 && manifestOf(files).missing.length === 0;
      assert(pending.error !== null || isComplete, "a backup has reported success without a complete manifest");
      if (isComplete) this.#backups.push({ files, acknowledged, epochMs: Date.now(), ...(late !== undefined && { late }) });
      return isComplete;
    };
    return { via, pending, keep };
  }

  async #backUpUnderFaults(): Promise<void> {
    const random = this.#random;
    for (let left = random.between(1, 3); left > 0; left -= 1) {
      await this.#trade(random.below(1000));
      if (HOSTS.filter((name) => this.#world.accountsOn(name) !== undefined).length > 3) this.#strike();
    }
    const { via, pending, keep } = this.#beginBackup();
    const { clock } = this.#world.at(via);
    for (let step = 0; pending.error === undefined && clock.isAlive; step += 1) {
      assert(step < 2000, "the backup hangs");
      if (step < 60 && random.chance(40)) this.#strike();
      if (step === 60) this.#faults.startAll();
      await (step < 60 ? this.#trade(120) : this.#world.pass(120));
    }
    if (keep()) this.reached.add("backupUnderFaults");
  }

  /** The wall clock jumps while the groups are held, so their leaders let the holds lapse. */
  async #backUpWithLapses(): Promise<void> {
    const world = this.#world;
    await this.#trade(600);
    const { pending, keep } = this.#beginBackup();
    let hasJumped = false;
    world.onChunk = (_host, job, data) => {
      if (hasJumped || job !== "cut" || data[0] !== 2) return;
      hasJumped = true;
      world.epochMs += 60_000;
    };
    await world.ended(pending, () => this.#trade(40));
    if (keep()) this.reached.add("backupRepeated");
  }

  async #killBackup(atChunk: number): Promise<void> {
    const [random, world] = [this.#random, this.#world];
    await this.#trade(600);
    const { via, pending, keep } = this.#beginBackup();
    let [chunks, killedAt] = [0, null as number | null];
    world.onChunk = (host) => {
      if (++chunks !== atChunk) return;
      killedAt = world.now;
      if (world.held.length > 0) this.reached.add("killedWhileHeld");
      for (const name of pick(random, [[via], [via, host], HOSTS])) this.#faults.losePower(name, random);
      for (const name of HOSTS) if (name !== via && !world.at(name).clock.isAlive) world.start(name);
    };
    while (pending.error === undefined && killedAt === null) await this.#trade(40);
    await this.#trade(2000);
    const deadline = (killedAt ?? world.now) + 30;
    // Until every group has a leader, a hold may only be out of sight.
    const isFree = (): boolean => {
      const running = HOSTS.find((name) => world.at(name).opened) ?? "";
      const groups = world.at(running).host.root.running?.catchUp.hasCaughtUp === true ? world.namesAt(running) : [""];
      return world.held.length === 0 && groups.every((group) => world.leaderOf(group)?.running?.catchUp.hasCaughtUp === true);
    };
    while (!isFree() && world.now < deadline) await world.pass(200);
    assert.deepEqual(world.held, [], "a killed backup has blocked groups for 30 s");
    keep();
  }

  async #addHost(): Promise<void> {
    const world = this.#world;
    this.#note("f is added");
    const adding = world.api("a").membership.add({ name: "f", address: world.at("f").address }, { timeoutMs: 20_000 });
    await this.#trade(this.#random.below(2000));
    const { pending, keep } = this.#beginBackup();
    await world.ended(pending, () => this.#trade(40));
    keep();
    await world.settled(adding);
    if (world.cores("f").length > 0) this.reached.add("moved");
  }

  /** Returns once the recipient has applied a payment whose handler then keeps failing, without calling it again. */
  async #leavePending(from: string, to: string): Promise<void> {
    let hasDelivered = false;
    this.#note(`a payment from ${from} to ${to} stays pending`);
    this.#special.set(from, async (_from, deliver) => {
      if (!hasDelivered) await deliver();
      hasDelivered = true;
      throw new Error("the handler keeps failing");
    });
    await this.#world.settled(this.#world.accounts(from, { timeoutMs: 20_000 }).pay(to, 1));
    for (let left = 1000; !(hasDelivered as boolean); left -= 1)
      await (left > 0 ? this.#world.pass(20) : assert.fail("no handler runs"));
  }

  /** The backup has the pending event and its key. Its restore then lacks the sender for a long time. */
  async #failHandler(): Promise<void> {
    const from = pick(this.#random, ACCOUNTS.slice(1));
    const to = pick(
      this.#random,
      ACCOUNTS.filter((name) => name === GROUPED || shardOf(name) !== shardOf(from)),
    );
    await this.#leavePending(from, to);
    await this.#world.pass(LONG_MS);
    const { pending, keep } = this.#beginBackup();
    await this.#world.ended(pending);
    keep(shardOf(from));
  }

  /** The sender's shard loses its quorum, while the recipient's and group 0 keep theirs. */
  async #loseSender(): Promise<void> {
    const world = this.#world;
    await world.settled(Promise.all(ACCOUNTS.map((name) => world.accounts(name, { timeoutMs: 20_000 }).open())));
    const sharded = ACCOUNTS.slice(1);
    const choices = sharded.flatMap((from) =>
      sharded.flatMap((to) => {
        const [senders, recipients] = [world.votersOf(shardOf(from)), world.votersOf(shardOf(to))];
        const victims = Array.from(senders).sort((a, b) => Number(recipients.includes(a)) - Number(recipients.includes(b)));
        return recipients.includes(victims[0] ?? "") ? [] : [{ from, to, victims: victims.slice(0, 2) }];
      }),
    );
    if (choices.length === 0) return await this.#failHandler();
    const { from, to, victims } = pick(this.#random, choices);
    await this.#leavePending(from, to);
    for (const name of victims) this.#faults.kill(name);
    await world.pass(LONG_MS + 20_000);
    this.reached.add("longOutage");
  }

  // ---- Restores ----

  async #restore({ files, acknowledged, epochMs, late }: Backup, index: number): Promise<void> {
    this.timeline.push(`complete backup number ${index + 1} is restored`);
    using world = new BankWorld("a", { seed: this.#seed + 1, epochMs }).with(files);
    await world.pass(20);
    if (late !== undefined) {
      const file = manifestOf(files).groups.find(({ name }) => name === late)?.file;
      world.onProgress = ({ activity }) => {
        world.vault.before = (kind, path) => (activity === "restoring" && kind === "open" && path === file ? "EIO" : null);
      };
      await assert.rejects(world.ended(world.beginRestore("a")), /the restore lacks/);
      await world.pass(LONG_MS);
      world.with(files).onProgress = undefined;
      this.reached.add("longRestore");
    }
    await world.ended(world.beginRestore("a"));
    await world.pass(100);
    assert.deepEqual(world.held, [], "a restored group is held");
    checkHas(await world.audit(), acknowledged);
  }

  #note(text: string): void {
    this.timeline.push(`${this.#world.now.toFixed(2)} s: ${text}`);
  }
}

function manifestOf(files: Files): Manifest {
  return JSON.parse(new TextDecoder().decode(files.get(MANIFEST))) as Manifest;
}

function checkHas(books: Awaited<ReturnType<BankWorld["audit"]>>, acknowledged: ReadonlyMap<string, number>): void {
  for (const [pair, number] of acknowledged) {
    const [from = "", to = ""] = pair.split(" ");
    assert((books.get(from)?.sent[to] ?? 0) >= number, `the acknowledged payment ${number} from ${from} to ${to} is lost`);
  }
}
