/** What keeps a message from being applied twice or out of order on a machine with one cell: keys, holds and rewritten events. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { defineMachine, type RepairContext } from "../../src/index.js";
import { backgroundOf } from "../../src/machine/api/timing.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { decodeResult, withKey } from "../../src/machine/values/messages.js";
import { digestOf } from "../../src/machine/versioned/argument-digest.js";
import { encodeAcknowledgement } from "../../src/machine/versioned/entries.js";
import type { VersionedMachine } from "../../src/machine/versioned/machine.js";
import { eventKey } from "../../src/runtime/api/event-keys.js";
import type { LeaderContext } from "../../src/runtime/api/executor.js";
import { type BuiltInCommand, encodeBuiltIn, HOLD_MS } from "../../src/runtime/wire/built-in-calls.js";
import { createTestCluster, createTestMachine } from "../../src/testing.js";
import { oldMembers } from "../runtime/old-members.js";
import { LocalLeader, restored } from "./local.js";
import type { Handler } from "./post.js";

const KEY_MS = 8000;
const ROUND_MS = KEY_MS / 8;
const EVENT = eventKey(7, 1, 2);

const officeOf = (more = {}) =>
  defineMachine({
    version: 1,
    initial: { received: 0 },
    events: Object.create(null) as Record<string, number>,
    limits: { keyMs: KEY_MS },
    commands: {
      receive: (state, _note?: unknown) => ++state.received,
      receiveIn(_state, ms: number) {
        this.after(ms, "receive");
      },
      send(_state, ...payloads: number[]) {
        for (const payload of payloads) this.emit("mail", payload);
      },
    },
    ...more,
  });
const office = officeOf();
const keysOf = (machine: unknown) => (machine as VersionedMachine<object>).cell.keys;

/** A group without a node, whose leader can be replaced. */
class Group {
  local: ReturnType<Group["lead"]>;
  readonly #context: Partial<LeaderContext>;

  constructor(context: Partial<LeaderContext> = {}) {
    this.#context = { allReadFormat4: () => true, ...context };
    this.local = this.lead();
  }

  lead(machine = office(), context: Partial<LeaderContext> = {}) {
    return new LocalLeader(office, machine, { ...this.#context, ...context }).settle();
  }

  /** The next leader starts from a snapshot. */
  restart(context?: Partial<LeaderContext>): void {
    this.local = this.lead(restored(office, this.local.machine), context);
    // A node asks this at once, which starts the key clock.
    this.local.leader.sweepMs?.();
  }

  run(command: Uint8Array | BuiltInCommand): unknown {
    const [result] = this.local.run([command instanceof Uint8Array ? command : encodeBuiltIn(command)]);
    return decodeResult(defaultCodec, result as Uint8Array);
  }

  receive(key: string, note?: unknown): unknown {
    return this.run(withKey(key, office.prepare("receive", note).command));
  }

  /** Does the work that becomes due, and calls `afterRound` each eighth of `keyMs`. */
  pass(ms: number, afterRound?: () => void): void {
    for (let left = ms; left > 0; left -= ROUND_MS) {
      vi.setSystemTime(Date.now() + Math.min(left, ROUND_MS));
      const { local } = this;
      while (Math.min(local.leader.idleMs(), local.leader.sweepMs?.() ?? 1) <= 0) local.apply(local.batch());
      afterRound?.();
    }
  }
}

describe("without a node", () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"], now: 1_900_000_000_000 }));
  afterEach(() => void vi.useRealTimers());

  test.each([false, true])("an event's key lasts while the event is pending, and then expires (restarts: %s)", (restarts) => {
    const pending = new Set([EVENT]);
    const group = new Group({ findPending: (keys, done) => done(pending.intersection(new Set(keys))) });
    const afterRound = () => restarts && group.restart();
    const keys = [`credit:${EVENT}:1`, eventKey(7, 1, 3), "order 7"];
    expect(keys.map((key) => group.receive(key))).toEqual([1, 2, 3]);
    group.pass(5 * KEY_MS, afterRound);
    expect(keys.map((key) => group.receive(key))).toEqual([1, 4, 5]);
    pending.clear();
    group.pass(KEY_MS + 2 * ROUND_MS, afterRound);
    expect([keysOf(group.local.machine).size, group.local.leader.sweepMs?.()]).toEqual([0, Number.POSITIVE_INFINITY]);
  });

  test("an event's key is swept only a round after its sender has responded", () => {
    const responses: (() => void)[] = [];
    const group = new Group({ findPending: (_keys, done) => void responses.push(() => done(new Set())) });
    group.receive(EVENT);
    group.pass(5 * KEY_MS);
    expect([group.receive(EVENT), responses.length]).toEqual([1, 1]);
    responses.pop()?.();
    group.pass(1);
    group.pass(ROUND_MS - 1);
    expect([group.receive(EVENT), responses.length]).toEqual([1, 0]);
    group.pass(1);
    responses.pop()?.();
    group.pass(1);
    expect(group.receive(EVENT)).toBe(2);
  });

  test.each([false, true])("a round whose entries are lost sweeps nothing (new leader: %s)", (restarts) => {
    const group = new Group({ findPending: (keys, done) => done(new Set(keys)) });
    group.receive(EVENT);
    group.pass(KEY_MS);
    vi.setSystemTime(Date.now() + ROUND_MS);
    expect(group.local.batch()).toHaveLength(1);
    if (restarts) group.restart();
    group.pass(3 * ROUND_MS);
    expect(group.receive(EVENT)).toBe(1);
  });

  test("a machine without a host keeps the keys of its own pending events", () => {
    const group = new Group();
    group.run(office.prepare("send", 1).command);
    const key = (group.local.machine as VersionedMachine<never>).cell.events.items.get(1)?.key as string;
    group.receive(key);
    group.pass(3 * KEY_MS);
    expect(group.receive(key)).toBe(1);
    group.local.run([encodeAcknowledgement([1])]);
    group.pass(KEY_MS + 2 * ROUND_MS);
    expect(group.receive(key)).toBe(2);
  });

  test("the digest sees where nested arrays end, and ignores undefined properties", () => {
    const digests = [[[[], []]], [[[[]]]], [[1, []], 2], [[1], [], 2], [[1, [2]]], [[1], [2]], [[], 1], [[1]], [1, []]];
    expect(new Set(digests.map((args) => digestOf(defaultCodec, args))).size).toBe(digests.length);
    const group = new Group();
    expect([group.receive("a", { x: 1 }), group.receive("a", { x: 1, y: undefined })]).toEqual([1, 1]);
  });

  test("a key from before the upgrade keeps the digest of release 0.14.0", () => {
    const group = new Group({ allReadFormat4: () => false });
    group.receive("a", { x: undefined });
    group.pass(2 * ROUND_MS);
    expect(() => group.run({ kind: "hold" })).toThrow(/finish the upgrade/);
    expect(group.local.executor.hasFormat4).toBe(false);
    group.restart({ allReadFormat4: () => true });
    expect(group.receive("a", { x: undefined })).toBe(1);
    expect(() => group.receive("a", { x: 1 })).toThrow(/other arguments/);
  });

  test("a hold refuses acknowledgements, also under the next leader, while commands and timers go on", () => {
    const group = new Group();
    const acknowledge = () => group.local.run([encodeAcknowledgement([1])]) && group.local.executor.status().events;
    group.run(office.prepare("send", 1).command);
    const id = group.run({ kind: "hold" }) as number;
    group.run(office.prepare("receiveIn", 10).command);
    group.pass(10);
    expect([acknowledge(), group.receive("a")]).toEqual([1, 2]);
    group.restart();
    expect([group.run({ kind: "releaseHold", id: id + 1 }), acknowledge()]).toEqual([false, 1]);
    expect([group.run({ kind: "releaseHold", id }), acknowledge()]).toEqual([true, 0]);
  });

  test("a hold lapses without renewals, and a late one does not bring it back", () => {
    const group = new Group();
    const id = group.run({ kind: "hold" }) as number;
    for (let count = 0; count < 3; count += 1) {
      group.pass(HOLD_MS - 1);
      expect(group.run({ kind: "renewHold", id })).toBe(true);
    }
    group.pass(HOLD_MS, () => group.restart());
    expect([group.run({ kind: "renewHold", id }), group.run({ kind: "releaseHold", id })]).toEqual([false, false]);
  });

  test("a hold is void in a restored group", () => {
    const group = new Group({ lineage: 1 });
    group.run(office.prepare("send", 1).command);
    group.run({ kind: "hold" });
    group.restart({ lineage: 2 });
    group.pass(1);
    expect(group.local.run([encodeAcknowledgement([1])])).toEqual([new Uint8Array()]);
  });
});

test("a migration that rewrites an event keeps its place and key", async () => {
  const first = createTestMachine(office);
  await first.client.send(1, 2);
  const [one, two] = first.events();
  function rename(this: RepairContext): void {
    expect([this.rewriteEvent(1, "letter", 10), this.rewriteEvent(3, "letter", 30)]).toEqual([true, false]);
  }
  const next = first.deploy(officeOf({ version: 2, migrations: { 2: rename } }));
  expect(next.events()).toEqual([{ ...one, name: "letter", payload: 10 }, two]);
});

describe("in a cluster", () => {
  test("a repair that rewrites the failing event releases it at once, before the later ones", async () => {
    await using cluster = await createTestCluster(office);
    const leader = await cluster.leader();
    const mail = vi.fn<Handler>((payload) => payload > 0 || Promise.reject(new Error("refused")));
    await office.client(leader).send(0, 2);
    office.handle(leader, { mail }, { concurrency: 1, retryDelayMs: 60_000, onError: () => undefined });
    await cluster.advance(100);
    await office.admin(leader).repair(function () {
      this.rewriteEvent(1, "mail", 1);
    });
    await cluster.advance(100);
    const keys = mail.mock.calls.map(([, { key }]) => key);
    expect([mail.mock.calls.map(([payload]) => payload), keys[1]]).toEqual([[0, 1, 2], keys[0]]);
  });

  test("a held group starts no handler until the release, also under the next leader", async () => {
    await using cluster = await createTestCluster(office);
    const first = await cluster.leader();
    const mail = vi.fn<Handler>();
    for (const node of cluster.nodes) office.handle(node, { mail });
    const id = decodeResult(defaultCodec, (await first.propose(encodeBuiltIn({ kind: "hold" }))).result) as number;
    await office.client(first).send(1);
    await cluster.advance(1000);
    cluster.crash(first);
    const second = await cluster.leader();
    await cluster.advance(1000);
    expect(mail).not.toHaveBeenCalled();
    await second.propose(encodeBuiltIn({ kind: "releaseHold", id }));
    await cluster.advance(100);
    expect([mail.mock.calls.length, second.status().machine?.events]).toEqual([1, 0]);
  });

  test("keys expire although each leader closes before a round is due", async () => {
    await using cluster = await createTestCluster(office);
    const receive = async () => office.client(await cluster.leader(), { key: "a" }).receive();
    await receive();
    for (let count = 0; count < 12; count += 1) {
      const leader = await cluster.leader();
      await cluster.advance(0.8 * ROUND_MS);
      await leader.close();
      await cluster.restart(leader);
    }
    expect(await receive()).toBe(2);
  });

  test.each([false, true])("a follower drops an event only if no member runs release 0.14.0 (one does: %s)", async (isOld) => {
    oldMembers(...(isOld ? ["a"] : []));
    await using cluster = await createTestCluster(office);
    await cluster.settle();
    const leader = await cluster.leader();
    const follower = cluster.nodes.find((node) => node !== leader) as typeof leader;
    await office.client(leader).send(1, 2);
    const dropped = office
      .admin(backgroundOf(follower).node)
      .dropEvent(1)
      .catch(({ code }: { code: string }) => code);
    await cluster.advance(100);
    expect([await dropped, await office.admin(leader).dropEvent(2)]).toEqual([isOld ? "notLeader" : true, true]);
  });
});
