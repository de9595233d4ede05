/**
 * A service with objects on placed hosts, through crashes, partitions, a new and a retiring host, removals, and a deploy that adds the
 * kind `team`. Its clients use the public API, and object-history.ts checks what they see. Each command also sends a message to an inbox.
 */
import assert from "node:assert/strict";
import { defineMachine, RaftError, type RaftHost, Rejection, type StateMachine } from "../../../src/index.js";
import { BACKGROUND, type Timing } from "../../../src/machine/api/timing.js";
import { KIND } from "../../../src/runtime/api/object-kinds.js";
import type { KindPort } from "../../../src/runtime/facade/objects-api.js";
import { createHostApi } from "../../../src/runtime/facade/raft-host.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import type { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { PlacedHosts } from "../../runtime/host/placement/placed-hosts.js";
import { HostFaults } from "./host-faults.js";
import { pick } from "./host-plan.js";
import { ObjectHistory } from "./object-history.js";

const list = defineMachine({
  version: 1,
  initial: [] as string[],
  events: {} as { appended: string },
  commands: {
    append(items, item: string): { first: string; position: number } {
      this.emit("appended", item);
      return { position: items.push(item), first: items[0] as string };
    },
    /** It rejects the initial state, so it must find an object that exists. */
    items(items): string[] {
      if (items.length === 0) throw new Rejection("empty");
      return items;
    },
  },
  queries: { all: (items) => items },
});
const inbox = defineMachine({
  version: 1,
  initial: [] as string[],
  commands: { deliver: (messages, message: string) => void messages.push(message) },
  queries: { all: (messages) => messages },
});

type Host = RaftHost<StateMachine, { org: typeof list; team: typeof list; inbox: typeof inbox }>;
type Kind = "org" | "team";

export const COUNTED = [
  "repeated",
  "unknown",
  "redelivered",
  "concurrentFirst",
  "recreated",
  "moved",
  "lackedKind",
  "listed",
] as const;

const STEPS = 200;
const MAX_GAP_MS = 300;
const HOSTS = Array.from("abcde");
/** These hosts never retire. */
const STAYING = Array.from("abc");
const REMOVED_NAMES = ["x", "y"];
const INBOXES = ["even", "odd"];

export class RandomObjects {
  readonly counts = new Map<(typeof COUNTED)[number], number>();
  readonly timeline: string[] = [];
  readonly #random: SeededRandom;
  readonly #world: PlacedHosts;
  readonly #faults: HostFaults;
  readonly #history = new ObjectHistory();
  readonly #apis = new WeakMap<object, Host>();
  /** The hosts whose next start has the kind `team`. */
  readonly #deployed: Set<string>;
  readonly #handled = new Set<string>();
  /** The keyed commands, any of which may be repeated at any time. */
  readonly #keyed: (readonly [kind: Kind, name: string, item: string])[] = [];
  #items = 0;
  #failure: Error | null = null;

  constructor(seed: number) {
    const deployed = new Set<string>();
    this.#deployed = deployed;
    this.#random = new SeededRandom(seed);
    const onVirtualTime = (host: string) => withTiming(list, () => timingOf(this.#world.at(host).clock, this.#random));
    const each = (host: string) => ({
      objects: { org: onVirtualTime(host), inbox, ...(deployed.has(host) && { team: onVirtualTime(host) }) },
    });
    this.#world = new PlacedHosts("abcd", "e", { seed, each, options: { stateMachine: undefined, snapshotLogEntries: 20 } });
    this.#faults = new HostFaults(this.#world, (_kind, text) => this.#note(text));
  }

  /** Throws if a promise is broken. */
  async run(): Promise<void> {
    for (let step = 0; step < STEPS; step += 1) {
      this.#step(step / STEPS);
      if (this.#world.hosts.some(({ host }) => [...host.unstarted].length > 0)) this.#count("lackedKind");
      await this.#pass(this.#random.below(MAX_GAP_MS));
    }
    this.#note("the faults end");
    this.#faults.heal();
    for (const host of HOSTS) {
      this.#deployed.add(host);
      if (this.#hostOn(host)?.objects.team === undefined) this.#faults.kill(host);
    }
    this.#faults.startAll();
    await this.#pass(10_000);
    await this.#checkFinalState();
  }

  /** `progress` runs from 0 to 1. */
  #step(progress: number): void {
    const [random, faults] = [this.#random, this.#faults];
    const host = pick(random, HOSTS);
    const kind = progress > 0.3 && random.chance(400) ? "team" : "org";
    // New names keep appearing, so that objects are created under every kind of fault.
    const stable = `s${Math.max(0, Math.floor(progress * 16) - random.below(3))}`;
    const removed = pick(random, REMOVED_NAMES);
    const steps: readonly (readonly [weight: number, step: () => void])[] = [
      [10, () => this.#appendEverywhere(kind, stable)],
      [10, () => this.#repeat()],
      [10, () => this.#append(host, kind, removed, `i${++this.#items}`, false)],
      [10, () => this.#readEverywhere(kind, pick(random, [stable, removed]))],
      [3, () => this.#remove(host, kind, removed)],
      [progress > 0.3 ? 3 : 0, () => this.#deploy(host)],
      [3, () => this.#changeHosts(progress)],
      [2, () => faults.kill(host)],
      [1, () => faults.losePower(host, random)],
      [1, () => faults.close(host, random)],
      [1, () => faults.pause(host, random)],
      [2, () => faults.reset(host, random)],
      [2, () => faults.isolate(host, random)],
      [1, () => faults.split([host, pick(random, HOSTS)], random)],
      [8, () => faults.startAll()],
    ];
    pick(
      random,
      steps.flatMap(([weight, step]) => Array.from({ length: weight }, () => step)),
    )();
  }

  // ---- Clients ----

  #appendEverywhere(kind: Kind, name: string): void {
    if (!this.#history.names.includes(`${kind}/${name}`)) this.#count("concurrentFirst");
    for (const host of HOSTS) {
      const item = `i${++this.#items}`;
      this.#keyed.push([kind, name, item]);
      this.#append(host, kind, name, item, true);
    }
  }

  #repeat(): void {
    for (const host of this.#keyed.length === 0 ? [] : HOSTS) {
      const command = pick(this.#random, this.#random.chance(500) ? this.#keyed : this.#keyed.slice(-5));
      this.#count("repeated");
      this.#append(host, ...command, true);
    }
  }

  #append(host: string, kind: Kind, name: string, item: string, isKeyed: boolean): void {
    const [history, group] = [this.#history, `${kind}/${name}`];
    this.#call(host, kind, async (objects) => {
      history.use(group);
      const span = history.begin();
      const result = await objects(name, isKeyed ? { key: item } : {})
        .append(item)
        .catch(asRaftError);
      this.#note(`${item} to ${group} on ${host}: ${result instanceof Error ? result.message : JSON.stringify(result)}`);
      if (!(result instanceof RaftError)) {
        if (!isKeyed && result.position === 1) this.#count("recreated");
        return history.appended(group, span, item, result);
      }
      assert(result.reason !== "groupNotFound" || result.outcome !== "not-executed", `a command has not created ${group}`);
      if (result.outcome === "unknown") this.#count("unknown");
      else if (!isKeyed && result.outcome === "not-executed") history.refused(group, item);
    });
  }

  #readEverywhere(kind: Kind, name: string): void {
    const history = this.#history;
    for (const host of HOSTS) {
      this.#call(host, kind, async (objects) => {
        const span = history.begin();
        const items = await (this.#random.chance(500) ? objects(name).all() : objects(name).items()).catch(nullIfMissing);
        history.read(`${kind}/${name}`, span, items);
      });
      this.#call(host, kind, async (objects) => {
        const span = history.begin();
        history.listed(
          kind,
          span,
          (await objects.list()).map((each) => `${kind}/${each}`),
        );
        this.#count("listed");
      });
    }
  }

  #remove(host: string, kind: Kind, name: string): void {
    this.#call(host, kind, async (objects) => {
      const ended = this.#history.beginRemoval(`${kind}/${name}`);
      const error = await objects.remove(name).catch(asRaftError);
      this.#note(`the removal of ${kind}/${name} on ${host}: ${error?.message ?? "done"}`);
      ended(error?.outcome ?? "executed");
    });
  }

  /** Skips a host that is down, paused or lacks the kind. A `RaftError` only ends the call. */
  #call(host: string, kind: Kind, client: (objects: Host["objects"][Kind]) => Promise<void>): void {
    const objects = this.#hostOn(host)?.objects[kind];
    if (objects === undefined || this.#world.at(host).clock.isPaused) return;
    client(objects).catch((error: unknown) => {
      if (!(error instanceof RaftError)) this.#failure ??= error as Error;
    });
  }

  // ---- Hosts ----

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
    for (const kind of ["org", "team"] as const)
      (host.objects[kind] as Host["objects"][Kind] | undefined)?.handle(
        {
          appended: (item, { name: sender, key }) => {
            if (this.#handled.has(key)) this.#count("redelivered");
            this.#handled.add(key);
            return host.objects.inbox(inboxOf(item), { key }).deliver(`${kind}/${sender} ${item}`);
          },
        },
        { onError: () => undefined, retryDelayMs: 100 },
      );
    return host;
  }

  async #pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 20) {
      await this.#world.pass(20);
      for (const name of HOSTS) this.#hostOn(name);
      if (this.#failure !== null) throw this.#failure;
    }
  }

  /** Every command of an object that was never removed has sent one message. A removal can drop messages, but not repeat them. */
  async #checkFinalState(): Promise<void> {
    const [world, history] = [this.#world, this.#history];
    const { objects } = this.#hostOn("a") as Host;
    const expected: string[] = [];
    for (const group of history.names) {
      const [kind, name] = group.split("/") as [Kind, string];
      const span = history.begin();
      const items = await world.settled(objects[kind](name, { timeoutMs: 20_000 }).all().catch(nullIfMissing));
      history.read(group, span, items);
      if (!REMOVED_NAMES.includes(name)) expected.push(...(items ?? []).map((item) => `${group} ${item}`));
    }
    for (let waitedMs = 0; ; waitedMs += 2000) {
      const all = await world.settled(Promise.all(INBOXES.map((name) => objects.inbox(name).all().catch(nullIfMissing))));
      const messages = all.flatMap((each) => each ?? []);
      assert.equal(new Set(messages).size, messages.length, "a message was applied twice");
      const lasting = messages.filter((message) => message.includes("/s"));
      if (lasting.length >= expected.length || waitedMs >= 60_000) {
        assert.deepEqual(lasting.sort(), expected.sort(), "the messages differ from the commands");
        break;
      }
      await this.#pass(2000);
    }
    if (world.cores("e").length > 0) this.#count("moved");
  }

  #count(what: (typeof COUNTED)[number]): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  #note(text: string): void {
    this.timeline.push(`${this.#world.now.toFixed(2)} s: ${text}`);
  }
}

function inboxOf(item: string): string {
  return INBOXES[Number(item.slice(1)) % INBOXES.length] as string;
}

function asRaftError(error: unknown): RaftError {
  if (error instanceof RaftError) return error;
  throw error;
}

function nullIfMissing(error: unknown): null {
  if (
    error instanceof Rejection ||
    (asRaftError(error).reason === "groupNotFound" && asRaftError(error).outcome === "not-executed")
  )
    return null;
  throw error;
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
