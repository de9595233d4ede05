/**
 * Rolling deploys of hosts with objects, through the public API. A release raises the version, with or without a hold, and may add or
 * replace a kind. Objects are created at every stage, and hosts crash meanwhile. The promises:
 *
 * 1. Every object serves while any one host is down, and has each command once, applied by code that fits its state.
 * 2. A new object starts at a version that all its running voters have.
 * 3. A canary can be rolled back, and so can a held release at any stage.
 * 4. No start is refused, unless it renames a kind.
 */
import assert from "node:assert/strict";
import { defineMachine, RaftError, type StateMachine } from "../../../src/index.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { createTestHosts, type TestHosts } from "../../../src/testing.js";
import { pick } from "./host-plan.js";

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
] as const;

const DEPLOYS = 3;
const MAX_ATTEMPTS = 3;

interface Release {
  readonly version: number;
  readonly isHeld: boolean;
  /** The kinds other than `order`. */
  readonly extras: readonly string[];
}

/** Version N counts in steps of 10 ** N, so code that runs on another version's state returns a wrong count. */
function defineOrder({ version, isHeld }: Release) {
  const migrate = (state: { total: number }): void => void Object.assign(state, { total: 10 * state.total });
  return defineMachine({
    version,
    initial: { total: 0 },
    migrations: Object.fromEntries(Array.from({ length: version - 1 }, (_, index) => [index + 2, migrate])),
    ...(isHeld && { holdAtVersion: version - 1, heldInitial: { total: 0 } }),
    commands: {
      add(state): { count: number; version: number } {
        const step = 10 ** (isHeld ? this.version : version);
        state.total += step;
        return { count: state.total / step, version: this.version };
      },
    },
  });
}

type Kinds = Record<string, ReturnType<typeof defineOrder>>;

function optionsOf(release: Release, main = "order"): { objects: Kinds } {
  return { objects: Object.fromEntries([main, ...release.extras].map((kind) => [kind, defineOrder(release)])) };
}

export class RandomDeploys {
  readonly reached = new Set<(typeof COUNTED)[number]>();
  readonly timeline: string[] = [];
  readonly #seed: number;
  readonly #random: SeededRandom;
  /** The release of each host. */
  readonly #releases = new Map<string, Release>();
  /** The number of commands in each object of the kind `order`. */
  readonly #counts = new Map<string, number>();
  #cluster!: TestHosts<StateMachine, Kinds>;
  #current: Release = { version: 1, isHeld: false, extras: [] };
  #names = 0;

  constructor(seed: number) {
    this.#seed = seed;
    this.#random = new SeededRandom(seed);
  }

  /** Throws if a promise is broken. */
  async run(): Promise<void> {
    const options = { ...optionsOf(this.#current), placement: { replicas: 3 } };
    await using cluster = await createTestHosts(options, { hosts: 3 + this.#random.below(2), seed: this.#seed });
    this.#cluster = cluster;
    for (const { id } of cluster.hosts) this.#releases.set(id, this.#current);
    await this.#createObjects();
    for (let count = 0; count < DEPLOYS; count += 1) {
      await this.#deploy(await this.#nextRelease());
      if (this.#random.chance(300) || count === DEPLOYS - 1) await this.#tryRename();
    }
    await this.#checkAll();
  }

  // ---- Deploys ----

  async #nextRelease(): Promise<Release> {
    const [random, { version, isHeld, extras }] = [this.#random, this.#current];
    const next = isHeld ? { version, isHeld: false } : { version: version + 1, isHeld: random.chance(400) };
    if (random.chance(300)) return { ...next, extras };
    this.reached.add(extras.length === 0 ? "addedKind" : "replacedKind");
    for (const kind of extras) {
      const objects = this.#objectsOn(this.#anyHost(), kind);
      for (const name of await objects.list()) await objects.remove(name, { timeoutMs: 30_000 });
    }
    return { ...next, extras: [`extra${++this.#names}`] };
  }

  async #deploy(release: Release): Promise<void> {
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
      if ((upgraded.length === 1 || release.isHeld) && random.chance(250)) return await this.#rollBack(upgraded, release);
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
    await assert.rejects(this.#cluster.restart(host, optionsOf(this.#current, "purchase")), /drops the kind "order"/);
    this.reached.add("refusedRename");
    await this.#start(host, this.#current);
  }

  async #start(host: string, release: Release): Promise<void> {
    this.timeline.push(`${host} starts with ${JSON.stringify(release)}`);
    this.#releases.set(host, release);
    await this.#cluster.restart(host, optionsOf(release));
    // `settle` would wait for the objects of a kind that most hosts lack.
    await this.#cluster.advance(3000);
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
    await this.#checkAll();
    await this.#start(host, this.#releases.get(host) as Release);
  }

  // ---- Clients ----

  /** Through every host, all of which are running. */
  async #createObjects(): Promise<void> {
    const create = async (via: string): Promise<void> => {
      const name = `o${++this.#names}`;
      const version = await this.#add(via, name);
      const voters = (await this.#cluster.host(via).locate(`order/${name}`))?.voters ?? [];
      const versions = voters.map((id) => this.#releases.get(id)?.version ?? 0);
      assert(
        version <= Math.min(...versions),
        `${name} has started at version ${version}, but its voters have ${versions.join()}`,
      );
      if (version < Math.max(...versions)) this.reached.add("createdOnOldVersion");
    };
    await Promise.all([...this.#releases.keys()].map(create));
  }

  async #checkAll(): Promise<void> {
    await Promise.all([...this.#counts.keys()].map((name) => this.#add(this.#anyHost(), name)));
  }

  /** Returns the version of the state. A crash can leave an outcome unknown, so the command has a key, and is repeated. */
  async #add(via: string, name: string): Promise<number> {
    const expected = (this.#counts.get(name) ?? 0) + 1;
    for (let attempt = 1; ; attempt += 1) {
      try {
        const { count, version } = await this.#objectsOn(via, "order")(name, { key: String(expected) }).add();
        assert.equal(count, expected, `${name} has counted ${count} commands instead of ${expected}`);
        this.#counts.set(name, count);
        return version;
      } catch (error) {
        ignoreRaftError(error);
        assert(attempt < MAX_ATTEMPTS, `${name} is unavailable on ${via}: ${String(error)}`);
      }
    }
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
