/**
 * Rolling deploys of hosts with objects, through the public API. A release raises the version, with or without a hold. Its step adds a key
 * or is null, and it may delete the migrations that have run, and add or replace a kind. Objects are created, destroyed and removed at
 * every stage, and hosts crash meanwhile. Half of the runs start with a host that has not been upgraded, so their first objects have
 * groups. The promises:
 *
 * 1. Every object serves while any one host is down, and has each command and timer once, applied by code that fits its state.
 * 2. A new shard or group starts at a version that all its running voters have. No object has one that most of its voters lack.
 * 3. A canary can be rolled back, and so can a held release at any stage.
 * 4. No start is refused, unless it renames a kind.
 * 5. After a deploy, all objects reach its version without being called, including the destroyed ones that still have events.
 */
import assert from "node:assert/strict";
import { defineMachine, RaftError, type RepairContext, type StateMachine } from "../../../src/index.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import type { HostProcess } from "../../../src/testing/host-process.js";
import { createTestHosts, type TestHosts } from "../../../src/testing.js";
import { pick } from "./host-plan.js";
import { nullIfMissing } from "./object-clients.js";
import { ShardSnapshots } from "./shard-snapshots.js";

export const COUNTED = [
  "lostCanary",
  "lostWhileCreating",
  "createdOnOldVersion",
  "rolledBack",
  "heldRolledBack",
  "finished",
  "addedKind",
  "replacedKind",
  "refusedRename",
  "nullStep",
  "deletedMigration",
  "destroyed",
  "groupedBesideShards",
  "comparedPackings",
] as const;

const DEPLOYS = 3;
const MAX_ATTEMPTS = 3;
/** About as long as a deploy takes. */
const MAX_DELAY_MS = 30_000;

interface Release {
  readonly version: number;
  readonly isHeld: boolean;
  /** The versions whose steps are functions. The others are null. */
  readonly migrated: readonly number[];
  /** The steps up to this version have been deleted. */
  readonly oldest: number;
  /** The kinds other than `order`. */
  readonly extras: readonly string[];
}

/**
 * Each migration adds a key, which counts in place of the previous one, so code that runs on another version's state miscounts. It also
 * appends that key to each pending event.
 */
function defineOrder({ version, isHeld, migrated, oldest }: Release) {
  type State = Record<string, number>;
  const keysOf = (at: number): string[] => [1, ...migrated].filter((step) => step <= at).map((step) => `count${step}`);
  const keyOf = (at: number): string => keysOf(at).at(-1) as string;
  const initialOf = (at: number): State => Object.fromEntries(["rings", ...keysOf(at)].map((key) => [key, 0]));
  const migrationTo = (step: number) =>
    function (this: RepairContext, state: State): void {
      Object.assign(state, { [keyOf(step)]: state[keyOf(step - 1)], [keyOf(step - 1)]: -1000 });
      for (const { id, payload } of [...this.events()]) this.rewriteEvent(id, "closed", `${String(payload)} ${keyOf(step)}`);
    };
  const steps = Array.from({ length: version - oldest }, (_, index) => oldest + index + 1);
  return defineMachine({
    version,
    initial: initialOf(version),
    migrations: Object.fromEntries(steps.map((step) => [step, migrated.includes(step) ? migrationTo(step) : null])),
    ...(isHeld && { holdAtVersion: version - 1, heldInitial: initialOf(version - 1) }),
    events: {} as { closed: string },
    commands: {
      add(state): { count: number; version: number } {
        const key = keyOf(isHeld ? this.version : version);
        state[key] = (state[key] ?? -1000) + 1;
        return { count: state[key], version: this.version };
      },
      ringLater(_state, delayMs: number): void {
        this.after(delayMs, "ring");
      },
      ring: (state) => void Object.assign(state, { rings: (state["rings"] ?? 0) + 1 }),
      close(_state, emits: boolean): void {
        if (emits) this.emit("closed", keysOf(isHeld ? this.version : version).join(" "));
        this.destroy();
      },
    },
    queries: {
      // A held release may also run on the state of its own version.
      counts: (state) => ({ count: state[keyOf(version)] ?? (isHeld ? state[keyOf(version - 1)] : null), rings: state["rings"] }),
    },
  });
}

type Kinds = Record<string, ReturnType<typeof defineOrder>>;

export class RandomDeploys {
  readonly reached = new Set<(typeof COUNTED)[number]>();
  readonly timeline: string[] = [];
  readonly #seed: number;
  readonly #random: SeededRandom;
  readonly #shards: number;
  readonly #snapshots = new ShardSnapshots();
  /** The hosts that speak the protocol of release 0.14.0. */
  readonly #old: Set<string>;
  /** The release of each host. */
  readonly #releases = new Map<string, Release>();
  /** The number of commands in each object of the kind `order`, which is 0 while it is missing. */
  readonly #counts = new Map<string, number>();
  /** The objects that have set a timer. */
  readonly #ringing = new Set<string>();
  /** The objects that have emitted an event while they destroyed themselves. No handler runs before the end. */
  readonly #withEvent = new Set<string>();
  #cluster!: TestHosts<StateMachine, Kinds>;
  #current: Release = { version: 1, isHeld: false, migrated: [], oldest: 1, extras: [] };
  #names = 0;
  #keys = 0;

  /** `old` is the result of `oldMembers`. */
  constructor(seed: number, old: Set<string>) {
    this.#seed = seed;
    this.#random = new SeededRandom(seed);
    this.#shards = pick(this.#random, [1, 4, 16]);
    this.#old = old;
    old.clear();
    if (seed % 2 === 0) old.add("b");
  }

  /** Throws if a promise is broken. */
  async run(): Promise<void> {
    const options = { ...this.#optionsOf(this.#current), placement: { replicas: 3 }, snapshotLogEntries: 30, trailingEntries: 5 };
    await using cluster = await createTestHosts(options, { hosts: 3 + this.#random.below(2), seed: this.#seed });
    this.#cluster = cluster;
    for (const { id } of cluster.hosts) this.#releases.set(id, this.#current);
    await this.#createObjects();
    for (let count = 0; count < DEPLOYS; count += 1) {
      const release = await this.#nextRelease();
      // Any four consecutive seeds then have both kinds of rollback.
      if (count === 0 && this.#seed % 2 === 1) await this.#deploy({ ...release, isHeld: this.#seed % 4 === 3 }, true);
      await this.#deploy(release);
      if (this.#random.chance(300) || count === DEPLOYS - 1) await this.#tryRename();
      if (this.#random.chance(300)) await cluster.host(this.#anyHost()).purge();
    }
    await this.#checkFinalState();
  }

  #optionsOf(release: Release, main = "order"): { objects: Kinds; shards: Record<string, number> } {
    const objects = Object.fromEntries([main, ...release.extras].map((kind) => [kind, defineOrder(release)]));
    return { objects, shards: { [main]: this.#shards } };
  }

  // ---- Deploys ----

  async #nextRelease(): Promise<Release> {
    const [random, current] = [this.#random, this.#current];
    const { version, isHeld, migrated, extras } = current;
    let next = { ...current, isHeld: false };
    if (!isHeld) {
      const isNull = random.chance(300);
      if (isNull) this.reached.add("nullStep");
      next = {
        ...next,
        version: version + 1,
        isHeld: random.chance(400),
        migrated: isNull ? migrated : [...migrated, version + 1],
      };
    }
    if (!isHeld && version > current.oldest && random.chance(700)) {
      await this.#awaitMigrations();
      this.reached.add("deletedMigration");
      next.oldest = version;
    }
    if (random.chance(300)) return next;
    this.reached.add(extras.length === 0 ? "addedKind" : "replacedKind");
    const host = this.#cluster.host(this.#anyHost());
    for (const kind of extras) {
      const objects = this.#objectsOn(host.id, kind);
      for (const name of await objects.list()) await objects.remove(name, { timeoutMs: 30_000 });
      for (const { name } of host.status().groups)
        if (name.startsWith(`/${kind}/`)) await host.removeGroup(name, { force: true });
    }
    return { ...next, extras: [`extra${++this.#names}`] };
  }

  /** Waits, as an operator would, until every replica reports the current version. */
  async #awaitMigrations(): Promise<void> {
    const { version, isHeld } = this.#current;
    const behind = (): string[] =>
      this.#cluster.hosts.flatMap((host) =>
        host.status().groups.flatMap(({ name, state }) => {
          const at = state === "running" ? host.group(name)?.status().machine?.stateVersion : undefined;
          return at === undefined || at >= version - Number(isHeld) ? [] : [`${name} on ${host.id} has version ${at}`];
        }),
      );
    for (let waitedMs = 0; behind().length > 0; waitedMs += 1000) {
      assert(waitedMs < 30_000, `the migrations do not finish: ${behind().join(", ")}`);
      await this.#cluster.advance(1000);
    }
  }

  async #deploy(release: Release, mustRollBack = false): Promise<void> {
    const [random, waiting] = [this.#random, [...this.#releases.keys()]];
    const upgraded: string[] = [];
    while (waiting.length > 0) {
      const [host] = waiting.splice(random.below(waiting.length), 1) as [string];
      upgraded.push(host);
      await this.#start(host, release);
      await this.#createObjects();
      // It stays behind after a rollback. The call cannot succeed before a majority of the object's voters has the kind.
      for (const kind of release.extras) await this.#objectsOn(host, kind)("x", { timeoutMs: 1000 }).add().catch(ignoreRaftError);
      if (upgraded.length === 1) this.reached.add("lostCanary");
      await this.#lose(upgraded.length === 1 ? host : this.#anyHost());
      const isLastChance = !release.isHeld || waiting.length === 0;
      const rollsBack = random.chance(150) || (mustRollBack && isLastChance);
      if ((upgraded.length === 1 || release.isHeld) && rollsBack) return await this.#rollBack(upgraded, release);
    }
    this.#current = release;
    this.reached.add("finished");
  }

  async #rollBack(hosts: readonly string[], from: Release): Promise<void> {
    this.reached.add(from.isHeld ? "heldRolledBack" : "rolledBack");
    for (const host of hosts) {
      await this.#start(host, this.#current);
      await this.#createObjects();
    }
    await this.#lose(this.#anyHost());
  }

  async #tryRename(): Promise<void> {
    const host = this.#anyHost();
    this.timeline.push(`${host} renames the kind order`);
    await assert.rejects(this.#cluster.restart(host, this.#optionsOf(this.#current, "purchase")), /drops the kind "order"/);
    this.reached.add("refusedRename");
    await this.#start(host, this.#current);
  }

  async #start(host: string, release: Release): Promise<void> {
    this.timeline.push(`${host} starts with ${JSON.stringify(release)}`);
    this.#releases.set(host, release);
    if (this.#old.has(host) && this.#random.chance(400)) {
      // Its connections of the old protocol must end before it speaks the new one.
      await this.#cluster.host(host).close();
      this.#old.delete(host);
      this.timeline.push(`${host} is upgraded`);
    }
    await this.#cluster.restart(host, this.#optionsOf(release));
    // `settle` would wait for the objects of a kind that most hosts lack.
    await this.#cluster.advance(3000);
    this.#compareSnapshots();
  }

  #compareSnapshots(): void {
    for (const { inner } of this.#processes) this.#snapshots.check(inner);
    if (this.#snapshots.hasComparedPackings) this.reached.add("comparedPackings");
  }

  /** Crashes a host while objects are being created. */
  async #lose(host: string): Promise<void> {
    const others = [...this.#releases.keys()].filter((id) => id !== host);
    const creations = Promise.all(others.map((via) => this.#add(via, `o${++this.#names}`)));
    const progress = { isDone: false };
    void Promise.allSettled([creations]).then(() => Object.assign(progress, { isDone: true }));
    await this.#cluster.advance(this.#random.below(40));
    if (!progress.isDone) this.reached.add("lostWhileCreating");
    this.timeline.push(`${host} crashes`);
    this.#cluster.crash(host);
    await creations;
    // The other objects stay idle, so that only the background work migrates them.
    await Promise.all([...this.#counts.keys()].filter(() => this.#random.chance(400)).map((name) => this.#use(name)));
    this.#compareSnapshots();
    await this.#start(host, this.#releases.get(host) as Release);
  }

  // ---- Clients ----

  /** Through every host, all of which are running. */
  async #createObjects(): Promise<void> {
    const known = new Set(this.#processes.flatMap(({ host }) => host.status().groups.map(({ name }) => name)));
    const create = async (via: string): Promise<void> => {
      const name = `o${++this.#names}`;
      const version = await this.#add(via, name);
      const voters = (await this.#cluster.host(via).locate(`order/${name}`))?.voters ?? [];
      const versions = voters.map((id) => this.#releases.get(id)?.version ?? 0);
      const home = this.#processes.find(({ id }) => id === via)?.inner.knownHome({ name: `order/${name}` })?.name ?? "";
      assert(
        versions.filter((each) => each < version).length <= (known.has(home) ? 1 : 0),
        `${name} has started at version ${version}, but its voters have ${versions.join()}`,
      );
      if (version < Math.max(...versions)) this.reached.add("createdOnOldVersion");
      if (home.startsWith("/") && known.values().some((each) => each.startsWith("order/")))
        this.reached.add("groupedBesideShards");
      await this.#changeNew(via, name, home.startsWith("/"));
    };
    await Promise.all([...this.#releases.keys()].map(create));
  }

  /** Sometimes sets a timer, or ends the object, which a later command then creates again. */
  async #changeNew(via: string, name: string, mayDestroy: boolean): Promise<void> {
    const change = pick(this.#random, ["ring", "ring", "remove", mayDestroy ? "destroy" : "none", "none"]);
    if (change === "ring") {
      const delayMs = this.#random.below(MAX_DELAY_MS);
      await this.#retrying(via, name, (order) => order.ringLater(delayMs));
      this.#ringing.add(name);
    } else if (change === "destroy") {
      const emits = this.#random.chance(500);
      await this.#retrying(via, name, (order) => order.close(emits));
      if (emits) this.#withEvent.add(name);
      this.reached.add("destroyed");
    } else if (change === "remove")
      await this.#retrying(via, name, () => this.#objectsOn(via, "order").remove(name).catch(nullIfMissing));
    if (change === "destroy" || change === "remove") this.#counts.set(name, 0);
  }

  async #use(name: string): Promise<void> {
    await (this.#random.chance(500) ? this.#add(this.#anyHost(), name) : this.#read(name));
  }

  /** Returns the number of timers that have fired. */
  async #read(name: string): Promise<number> {
    const counts = await this.#retrying(this.#anyHost(), name, (order) => order.counts().catch(nullIfMissing));
    assert.equal(counts?.count, this.#counts.get(name) || undefined, `a query of ${name} has returned ${JSON.stringify(counts)}`);
    return counts?.rings ?? 0;
  }

  async #checkFinalState(): Promise<void> {
    await this.#awaitMigrations();
    const handled: string[] = [];
    for (const { id } of this.#cluster.hosts)
      this.#objectsOn(id, "order").handle({ closed: (keys, { name }) => handled.push(`${name} ${keys}`) });
    await this.#cluster.skip(MAX_DELAY_MS);
    await this.#cluster.advance(2000);
    const { version, isHeld, migrated } = this.#current;
    const keys = [1, ...migrated].flatMap((step) => (step <= version - Number(isHeld) ? [`count${step}`] : [])).join(" ");
    const expected = new Set(Array.from(this.#withEvent, (name) => `${name} ${keys}`));
    assert.deepEqual(new Set(handled), expected, "an event was lost, or has not had each migration once");
    const existing = [...this.#counts].flatMap(([name, count]) => (count > 0 ? [name] : []));
    assert.deepEqual(await this.#objectsOn(this.#anyHost(), "order").list(), existing.sort());
    const check = async (name: string): Promise<void> => {
      assert.equal(await this.#read(name), Number(this.#ringing.has(name)), `the timer of ${name} has not fired once`);
      await this.#add(this.#anyHost(), name);
    };
    await Promise.all([...this.#counts.keys()].map(check));
    this.#compareSnapshots();
  }

  /** Returns the version of the state. */
  async #add(via: string, name: string): Promise<number> {
    const expected = (this.#counts.get(name) ?? 0) + 1;
    const { count, version } = await this.#retrying(via, name, (order) => order.add());
    assert.equal(count, expected, `${name} has counted ${count} commands instead of ${expected}`);
    this.#counts.set(name, count);
    return version;
  }

  /** A crash can leave an outcome unknown, so a command has a key, and is repeated. */
  async #retrying<Result>(
    via: string,
    name: string,
    call: (order: ReturnType<Kinds[string]["at"]>) => Promise<Result>,
  ): Promise<Result> {
    const order = this.#objectsOn(via, "order")(name, { key: String(++this.#keys) });
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await call(order);
      } catch (error) {
        ignoreRaftError(error);
        assert(attempt < MAX_ATTEMPTS, `${name} is unavailable on ${via}: ${String(error)}`);
      }
    }
  }

  get #processes(): readonly HostProcess[] {
    return (this.#cluster as unknown as { readonly alive: readonly HostProcess[] }).alive;
  }

  #objectsOn(host: string, kind: string) {
    return this.#cluster.host(host).objects[kind] ?? assert.fail(`${host} lacks the kind ${kind}`);
  }

  #anyHost(): string {
    return pick(this.#random, this.#cluster.hosts).id;
  }
}

function ignoreRaftError(error: unknown): void {
  if (!(error instanceof RaftError)) throw error;
}
