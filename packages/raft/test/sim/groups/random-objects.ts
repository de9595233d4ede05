/**
 * A service with objects on placed hosts, through crashes, partitions, a new and a retiring host, purges, and a deploy that adds the kind
 * `team`. Most runs start before the last host has been upgraded, so that objects with groups serve beside those in shards.
 * object-clients.ts has the objects, and checks what their clients see.
 */
import assert from "node:assert/strict";
import { RaftError } from "../../../src/index.js";
import { BACKGROUND, type Timing } from "../../../src/machine/api/timing.js";
import { KIND } from "../../../src/runtime/api/object-kinds.js";
import { redefine } from "../../../src/runtime/controlled-time.js";
import type { KindPort } from "../../../src/runtime/facade/objects-api.js";
import { createHostApi } from "../../../src/runtime/facade/raft-host.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import type { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { PlacedHosts } from "../../runtime/host/placement/placed-hosts.js";
import { HostFaults } from "./host-faults.js";
import { pick } from "./host-plan.js";
import {
  type Command,
  type Host,
  inbox,
  type Kind,
  list,
  nullIfMissing,
  ObjectClients,
  REMOVED_NAMES,
  SECRETS,
  type Via,
} from "./object-clients.js";
import { KEY_MS } from "./object-model.js";
import { ShardSnapshots } from "./shard-snapshots.js";

export const COUNTED = [
  "unknown",
  "redelivered",
  "recreated",
  "moved",
  "lackedKind",
  "listed",
  "watched",
  "expired",
  "destroyedAndRecreated",
  "keyExpired",
  "groupedBesideShards",
  "comparedPackings",
] as const;

const STEPS = 200;
const MAX_GAP_MS = 300;
const BURST = 30;
const EPOCH = Date.UTC(2030, 0, 1);
const HOSTS = Array.from("abcde");
/** These hosts never retire. */
const STAYING = Array.from("abc");
const KINDS = ["org", "team"] as const;

export class RandomObjects {
  readonly reached = new Set<(typeof COUNTED)[number]>();
  readonly timeline: string[] = [];
  readonly #random: SeededRandom;
  readonly #world: PlacedHosts;
  readonly #faults: HostFaults;
  readonly #clients = new ObjectClients((text) => this.#note(text));
  readonly #snapshots = new ShardSnapshots();
  readonly #apis = new WeakMap<object, Host>();
  /** The hosts whose next start has the kind `team`. */
  readonly #deployed = new Set<string>();
  /** The hosts whose next start has the protocol of release 0.14.0. */
  readonly #notUpgraded: Set<string>;
  readonly #handled = new Set<string>();
  /** The keyed commands, any of which may be repeated at any time. */
  readonly #keyed: (readonly [Kind, Command])[] = [];
  #items = 0;
  #failure: Error | null = null;

  /** `old` is the result of `oldMembers`. */
  constructor(seed: number, old: Set<string>) {
    const random = new SeededRandom(seed);
    this.#random = random;
    this.#notUpgraded = new Set(seed % 3 === 0 ? [] : [pick(random, STAYING), pick(random, STAYING)]);
    const onVirtualTime = (host: string) => withTiming(list, () => timingOf(this.#world.at(host).clock, random));
    const each = (host: string) => {
      if (this.#notUpgraded.has(host)) old.add(host);
      else old.delete(host);
      const hasTeam = this.#deployed.has(host);
      return {
        objects: { org: onVirtualTime(host), inbox, ...(hasTeam && { team: onVirtualTime(host) }) },
        // Few shards give each object neighbors. The hosts disagree on one count.
        shards: { org: host < "c" ? 2 : 1, inbox: 1, ...(hasTeam && { team: 2 }) },
      };
    };
    this.#world = new PlacedHosts("abcd", "e", { seed, each, options: { stateMachine: undefined, snapshotLogEntries: 20 } });
    this.#faults = new HostFaults(this.#world, (_kind, text) => this.#note(text));
  }

  /** Throws if a promise is broken. */
  async run(): Promise<void> {
    const restoreDate = redefine(Date, "now", { value: () => EPOCH + Math.floor(1000 * this.#world.now), writable: true });
    try {
      for (let step = 0; step < STEPS; step += 1) {
        this.#step(step / STEPS);
        if (this.#world.hosts.some(({ host }) => [...host.unstarted].length > 0)) this.reached.add("lackedKind");
        await this.#pass(this.#random.below(MAX_GAP_MS));
      }
      await this.#endFaults();
      await this.#checkFinalState();
      await this.#checkErasure();
    } finally {
      restoreDate();
    }
  }

  /** `progress` runs from 0 to 1. */
  #step(progress: number): void {
    const [random, faults, clients] = [this.#random, this.#faults, this.#clients];
    const host = pick(random, HOSTS);
    const kind = progress > 0.3 && random.chance(400) ? "team" : "org";
    // New names keep appearing, so that objects are created under every kind of fault. The first ones stay in use, because they may have groups.
    const lasting = `s${random.chance(200) ? random.below(3) : Math.max(0, Math.floor(progress * 16) - random.below(3))}`;
    const removed = pick(random, REMOVED_NAMES);
    const send = (command: Omit<Command, "item">) => () =>
      this.#call(host, kind, (via) => clients.send(via, { ...command, item: `i${++this.#items}` }));
    const steps: readonly (readonly [weight: number, step: () => void])[] = [
      [9, () => this.#appendEverywhere(kind, lasting)],
      [2, () => this.#burst(kind, Math.floor(progress * 16))],
      [8, () => this.#repeat()],
      [8, send({ name: removed })],
      [3, send({ name: lasting, closes: true })],
      [10, () => this.#readEverywhere(kind, pick(random, [lasting, lasting, removed]))],
      [3, () => this.#call(host, kind, (via) => clients.remove(via, removed))],
      [1, () => this.#call(host, "org", () => (this.#hostOn(host) as Host).purge({ timeoutMs: 5000 }))],
      [progress > 0.15 && this.#notUpgraded.size > 0 ? 8 : 0, () => this.#upgrade()],
      [progress > 0.3 ? 3 : 0, () => this.#deploy(host)],
      [3, () => this.#changeHosts(progress)],
      [2, () => faults.kill(host)],
      [1, () => faults.losePower(host, random)],
      [1, () => faults.close(host, random)],
      [1, () => faults.pause(host, random)],
      [2, () => faults.reset(host, random)],
      [2, () => faults.isolate(host, random)],
      [1, () => faults.split([host, pick(random, HOSTS)], random)],
      [10, () => faults.startAll()],
    ];
    pick(
      random,
      steps.flatMap(([weight, step]) => Array.from({ length: weight }, () => step)),
    )();
  }

  // ---- Clients ----

  #appendEverywhere(kind: Kind, name: string): void {
    for (const host of HOSTS) this.#append(host, kind, name);
  }

  /** Commands on neighbors overlap, so that a leader packs objects whose entries it has not applied yet. */
  #burst(kind: Kind, latest: number): void {
    const random = this.#random;
    for (let count = 0; count < BURST; count += 1) {
      const [host, name] = [pick(random, HOSTS), `s${Math.max(0, latest - random.below(4))}`];
      if (random.chance(800)) this.#append(host, kind, name);
      else this.#call(host, kind, (via) => this.#clients.send(via, { name, item: `i${++this.#items}`, closes: true }));
      this.#world.run(random.below(4) / 4);
    }
  }

  #append(host: string, kind: Kind, name: string): void {
    const random = this.#random;
    const later = { command: pick(random, ["append", "close"] as const), delayMs: pick(random, [0, 20, 1500, 6000]) };
    const command = {
      name,
      item: `i${++this.#items}`,
      isKeyed: random.chance(700),
      later: random.chance(250) ? later : null,
      isLarge: random.chance(20),
    };
    if (command.isKeyed) this.#keyed.push([kind, command]);
    this.#call(host, kind, (via) => this.#clients.send(via, command));
  }

  #repeat(): void {
    for (const host of this.#keyed.length === 0 ? [] : HOSTS) {
      const [kind, command] = pick(this.#random, this.#random.chance(500) ? this.#keyed : this.#keyed.slice(-5));
      this.#call(host, kind, (via) => this.#clients.send(via, command));
    }
  }

  #readEverywhere(kind: Kind, name: string): void {
    const [random, clients] = [this.#random, this.#clients];
    for (const host of HOSTS) {
      this.#call(host, kind, (via) => clients.read(via, name, pick(random, ["all", "items"] as const)));
      this.#call(host, kind, (via) => clients.list(via, pick(random, [3, 100])));
      if (!REMOVED_NAMES.includes(name) && random.chance(300)) this.#call(host, kind, (via) => clients.watch(via, name));
    }
  }

  /** Skips a host that is down, paused or lacks the kind. A `RaftError` only ends the call. */
  #call(host: string, kind: Kind, client: (via: Via) => Promise<unknown>): void {
    const objects = this.#hostOn(host)?.objects[kind];
    if (objects === undefined || this.#world.at(host).clock.isPaused) return;
    client({ host, kind, objects }).catch((error: unknown) => {
      if (!(error instanceof RaftError)) this.#failure ??= error as Error;
    });
  }

  // ---- Hosts ----

  #upgrade(): void {
    const host = pick(this.#random, [...this.#notUpgraded]);
    this.#notUpgraded.delete(host);
    this.#note(`${host} is upgraded`);
    this.#faults.kill(host);
    this.#faults.startAll();
  }

  /** Sometimes a host is rolled back. */
  #deploy(host: string): void {
    if (this.#deployed.has(host) && this.#random.chance(300)) this.#deployed.delete(host);
    else this.#deployed.add(host);
    this.#note(`${host} gets code ${this.#deployed.has(host) ? "with" : "without"} the kind team`);
    this.#faults.close(host, this.#random);
  }

  /** Adds e, and later retires d. Either call may fail, and is repeated by a later step. */
  #changeHosts(progress: number): void {
    const via = pick(this.#random, STAYING);
    const host = this.#hostOn(via);
    if (host === undefined || this.#world.at(via).clock.isPaused) return;
    const isAdded = host.status().host.voters.includes("e");
    if (!isAdded) host.membership.add({ name: "e", address: this.#world.at("e").address }).catch(() => undefined);
    else if (progress > 0.5) host.retire("d", { timeoutMs: 5000 }).catch(() => undefined);
  }

  /** The API of a running host. Its first use starts the handlers. */
  #hostOn(name: string): Host | undefined {
    const { host: inner, opened } = this.#world.at(name);
    if (!opened || this.#apis.has(inner)) return opened ? this.#apis.get(inner) : undefined;
    const host = createHostApi(inner) as unknown as Host;
    this.#apis.set(inner, host);
    for (const kind of KINDS)
      (host.objects[kind] as Host["objects"][Kind] | undefined)?.handle(
        {
          changed: (change, { name: sender, key }) => {
            if (this.#handled.has(key)) this.reached.add("redelivered");
            this.#handled.add(key);
            return host.objects.inbox(`${kind}/${sender}`, { key }).deliver(change);
          },
        },
        { onError: () => undefined, retryDelayMs: 100 },
      );
    return host;
  }

  async #pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 20) {
      await this.#world.pass(20);
      for (const name of HOSTS) if (this.#hostOn(name) !== undefined) this.#snapshots.check(this.#world.at(name).host);
      if (this.#failure !== null) throw this.#failure;
    }
  }

  // ---- The end ----

  async #endFaults(): Promise<void> {
    this.#note("the faults end");
    this.#faults.heal();
    while (this.#notUpgraded.size > 0) this.#upgrade();
    for (const host of HOSTS) {
      this.#deployed.add(host);
      if (this.#hostOn(host)?.objects.team === undefined) this.#faults.kill(host);
    }
    this.#faults.startAll();
    // Every pause and every call has ended by then.
    await this.#pass(16_000);
    await this.#drain();
  }

  /** Waits until all timers have fired, and all events have been handled. */
  async #drain(): Promise<void> {
    const world = this.#world;
    const isBusy = ({ name }: { readonly name: string }): boolean => {
      const status = world.leaderOf(name)?.executor?.status();
      return status === undefined || status.timers + status.events > 0;
    };
    for (const end = world.now + 90; ; await this.#pass(500)) {
      const busy = this.#finalHost.status().groups.find(isBusy);
      if (busy === undefined) return;
      assert(world.now < end, `${busy.name} has no leader, or keeps its timers or events`);
    }
  }

  get #finalHost(): Host {
    return this.#hostOn("a") as Host;
  }

  /** A removal can drop messages, but not repeat them. */
  async #checkFinalState(): Promise<void> {
    const [world, clients, host] = [this.#world, this.#clients, this.#finalHost];
    const via = (kind: Kind): Via => ({ host: "a", kind, objects: host.objects[kind] });
    for (const kind of KINDS) await world.settled(clients.list(via(kind), 5));
    for (const full of [...clients.history.names, ...clients.models.keys()]) {
      const [kind, name] = full.split("/") as [Kind, string];
      const items = await world.settled(clients.read(via(kind), name, "all"));
      const journal = (await world.settled(host.objects.inbox(full).all().catch(nullIfMissing))) ?? [];
      const [model, isGrouped] = [clients.models.get(full), host.group(full) !== null];
      if (model === undefined)
        assert.equal(new Set(journal.map(({ item }) => item)).size, journal.length, `a message of ${full} was applied twice`);
      model?.verify(journal, items, isGrouped);
      for (const what of model?.reached ?? []) this.reached.add(what);
      for (const watch of this.#runningWatches())
        if (watch.via.kind === kind && watch.name === name)
          assert.deepEqual(watch.results.at(-1), items, `a watch of ${full} on ${watch.via.host} is behind`);
      if (isGrouped && host.status().groups.some((group) => group.name.startsWith(`/${kind}/`)))
        this.reached.add("groupedBesideShards");
    }
    for (const what of clients.reached) this.reached.add(what);
    if (world.cores("e").length > 0) this.reached.add("moved");
    if (this.#snapshots.hasComparedPackings) this.reached.add("comparedPackings");
  }

  /** The watches of a process that was killed never end. */
  #runningWatches() {
    return [...this.#clients.watches].filter(({ via }) => this.#hostOn(via.host)?.objects[via.kind] === via.objects);
  }

  /** Once the objects are destroyed or removed, and their keys have expired, a purge leaves nothing of them. */
  async #checkErasure(): Promise<void> {
    const [world, { history, models }, host] = [this.#world, this.#clients, this.#finalHost];
    const erase = (full: string): Promise<unknown> => {
      const [kind, name] = full.split("/") as [Kind, string];
      return models.has(full) ? host.objects[kind](name).close("last") : host.objects[kind].remove(name).catch(nullIfMissing);
    };
    await world.settled(Promise.all([...history.names, ...models.keys()].map(erase)));
    await this.#drain();
    await this.#pass(1.4 * KEY_MS);
    assert.deepEqual(
      this.#runningWatches().map(({ name }) => name),
      [],
      "watches have outlived their objects",
    );
    const { members, outOfReach } = await world.settled(host.purge());
    const unexpected = outOfReach.filter(({ kind, message }) => kind !== "session" || !message.includes("inbox/"));
    assert.deepEqual(unexpected, [], "the purge has not reached everything");
    for (const member of members)
      for (const [path, bytes] of world.at(member).virtualDisk.files)
        for (const secret of Object.values(SECRETS))
          assert(!Buffer.from(bytes).includes(secret), `the purge has left a ${secret} in ${member}/${path}`);
  }

  #note(text: string): void {
    this.timeline.push(`${this.#world.now.toFixed(2)} s: ${text}`);
  }
}

/** The same kind, but its event handlers wait on the given clock instead of the real one. */
function withTiming(definition: typeof list, timing: () => Timing) {
  const bind = (port: KindPort): unknown => {
    const onReplica: KindPort["onReplica"] = (hook) =>
      port.onReplica((node) => hook(Object.assign(node, { [BACKGROUND]: { timing: timing(), node } })));
    return definition[KIND].bind({ ...port, onReplica } as never);
  };
  return { [KIND]: { ...definition[KIND], bind } };
}

function timingOf(clock: VirtualClock, random: SeededRandom): Timing {
  const setTimer = (ms: number, callback: () => void): (() => void) => {
    const timer = clock.setTimer(clock.now() + 1000 * ms, callback);
    return () => clock.clearTimer(timer);
  };
  const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimer(ms, resolve));
  const [now, begin] = [() => clock.now() / 1000, () => () => undefined];
  return {
    now,
    random: () => random.below(1000) / 1000,
    nextTurn: () => sleep(0),
    sleep,
    setTimer,
    begin,
    asHandler: (_activity, body) => body(),
  };
}
