/** Virtual hosts whose objects are accounts that pay each other with messages. Each account checks the order of those that it receives. */
import assert from "node:assert/strict";
import { defineMachine, type RaftHost, type StateMachine } from "../../../src/index.js";
import { BACKGROUND, type Timing } from "../../../src/machine/api/timing.js";
import type { Applied } from "../../../src/machine/versioned/applied.js";
import { KIND } from "../../../src/runtime/api/object-kinds.js";
import type { KindPort } from "../../../src/runtime/facade/objects-api.js";
import { createHostApi } from "../../../src/runtime/facade/raft-host.js";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { encodeCreate } from "../../../src/runtime/host/list/group-list.js";
import { shardNameOf } from "../../../src/runtime/host/objects/object-finder.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import type { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { BackupWorld, type Pending } from "./backup-world.js";

export const KEY_MS = 32_000;
export const SHARDS = 4;

export interface Payment {
  readonly to: string;
  readonly amount: number;
  /** Counts the sender's payments to this recipient. */
  readonly number: number;
}

export interface Books {
  balance: number;
  sent: Record<string, number>;
  received: Record<string, number>;
  faults: string[];
}

const initial: Books = { balance: 0, sent: {}, received: {}, faults: [] };

export const account = defineMachine({
  version: 1,
  limits: { keyMs: KEY_MS },
  initial,
  events: {} as { paid: Payment },
  commands: {
    open() {},
    pay(books, to: string, amount: number): number {
      const number = (books.sent[to] ?? 0) + 1;
      books.balance -= amount;
      books.sent[to] = number;
      this.emit("paid", { to, amount, number });
      return number;
    },
    payLater(_books, to: string, amount: number, ms: number): void {
      this.after(ms, "pay", to, amount);
    },
    credit(books, from: string, amount: number, number: number) {
      const previous = books.received[from] ?? 0;
      if (number !== previous + 1) books.faults.push(`payment ${number} from ${from} has followed payment ${previous}`);
      books.balance += amount;
      books.received[from] = number;
    },
    close() {
      this.destroy();
    },
    closeLater(_books, ms: number): void {
      this.after(ms, "close");
    },
  },
  queries: { books: (books) => books },
});

export type Accounts = RaftHost<StateMachine, { account: typeof account }>["objects"]["account"];
/** `deliver` credits the recipient. `sleep` ignores the loss of leadership. */
export type Handler = (
  from: string,
  deliver: () => Promise<unknown>,
  sleep: (ms: number) => Promise<void>,
  key: string,
) => Promise<unknown>;

export function shardOf(name: string): string {
  return shardNameOf({ name: `account/${name}`, kind: "account" }, SHARDS);
}

const realNow = Date.now;

/** The newest world provides the wall clock, until it is disposed of. */
export class BankWorld extends BackupWorld implements Disposable {
  handler: Handler = (_from, deliver) => deliver();
  /** The wall clock at the world's start. */
  epochMs: number;
  /** How late each host sees the steps of its transfers, in milliseconds. */
  readonly lags = new Map<string, number>();
  /** Called before a host sees a chunk of a transfer. */
  onChunk: ((host: string, job: string, data: Uint8Array) => void) | undefined;
  readonly #accounts = new WeakMap<object, Accounts>();

  constructor(names: string, { standby = "", seed = 1, epochMs = 1.8e12, shards = SHARDS } = {}) {
    const random = new SeededRandom(seed, 23);
    const objects = (name: string) => ({ account: withTiming(() => timingOf(this.at(name).clock, random)) });
    const placement = { replicas: Math.min(3, names.length) };
    const options = { placement, shards: { account: shards }, snapshotLogEntries: 50 } as object;
    super(names, standby, { seed, options, each: (name) => ({ objects: objects(name) }) });
    this.epochMs = epochMs;
    Date.now = () => this.epochMs + Math.floor(this.now * 1000);
  }

  [Symbol.dispose](): void {
    Date.now = realNow;
  }

  /** The accounts through a running host. The first use after each start also starts its handlers. */
  accountsOn(name: string): Accounts | undefined {
    const { host, opened, clock } = this.at(name);
    if (!opened || clock.isPaused) return undefined;
    return this.#accounts.getOrInsertComputed(host, () => this.#connect(name));
  }

  get accounts(): Accounts {
    return this.hosts.flatMap(({ name }) => this.accountsOn(name) ?? [])[0] ?? this.complain("no host is running");
  }

  #connect(name: string): Accounts {
    const { host, clock } = this.at(name);
    const { account: accounts } = createHostApi(host).objects as { account: Accounts };
    const { sleep } = timingOf(clock, new SeededRandom(1));
    accounts.handle(
      {
        paid: ({ to, amount, number }, { name: from, key }) =>
          this.handler(from, () => accounts(to, { key }).credit(from, amount, number), sleep, key),
      },
      { onError: () => undefined, retryDelayMs: 100, timeoutMs: 8000 },
    );
    const received = host.exchange.received.bind(host.exchange);
    let lastAt = 0;
    host.exchange.received = (from, note) => {
      if (note.kind !== "transferRequest") return received(from, note);
      const copy = { ...note, data: note.data.slice() };
      lastAt = Math.max(lastAt + 1, clock.now() + 1000 * (this.lags.get(name) ?? 0));
      clock.setTimer(lastAt, () => {
        // The callback may kill the host, which must not happen within its own turn.
        if (note.step === "chunk") this.scheduler.schedule(0, () => this.onChunk?.(name, note.job, copy.data));
        clock.setTimer(clock.now() + 1, () => received(from, copy));
      });
    };
    return accounts;
  }

  override async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 20) {
      await super.pass(20);
      for (const { name } of this.hosts) this.accountsOn(name);
    }
  }

  /** Like `end`, but the handlers run meanwhile. */
  async ended<T>(pending: Pending<T>, meanwhile = (): Promise<void> => this.pass(20)): Promise<T> {
    for (const end = this.now + 200; pending.error === undefined; await meanwhile())
      if (this.now > end) this.complain("the call hangs");
    return this.end(pending);
  }

  /** Gives an account a group of its own, as release 0.14.0 did. The kind must have no shard yet. */
  async openGrouped(name: string): Promise<void> {
    const { root } = this.at("a").host;
    const { configuration } = root.running?.raft ?? this.complain("a has not started");
    const voters = configuration.voters.slice(0, 3);
    const founding = { ...configuration, voters, members: configuration.members.filter(({ id }) => voters.includes(id)) };
    this.result((done) => submitProposal(root, encodeCreate(`account/${name}`, founding, "account"), undefined, done));
    await this.settled(this.accounts(name).open());
  }

  booksOf(name: string): Promise<Books> {
    return this.settled(this.accounts(name, { timeoutMs: 20_000 }).books());
  }

  /** The names of the groups that are held, according to a running leader. Group 0 has the name "". */
  get held(): readonly string[] {
    const hosts = this.hosts.filter(({ opened }) => opened);
    const leaders = hosts
      .flatMap(({ host }) => Array.from(host.groups, ({ node }) => node))
      .filter(({ isUp, running }) => isUp && running?.raft.role === "leader");
    const groups = leaders.filter(({ executor }) => (executor as Applied | null)?.header.hold !== undefined);
    return [...(hosts.some(({ name }) => this.listAt(name).hold !== null) ? [""] : []), ...groups.map(({ name }) => name ?? "")];
  }

  /** Waits until no timer or event is left, and checks that every payment was credited once, in order. */
  async audit(): Promise<ReadonlyMap<string, Books>> {
    const pendingIn = (group: string): number => {
      const status = this.leaderOf(group)?.executor?.status();
      return status === undefined ? 1 : status.timers + status.events;
    };
    const busy = (): readonly string[] => this.namesAt("a").filter((group) => pendingIn(group) > 0);
    let names: readonly string[] = [];
    // A new leader may lack the latest events until it has served a read.
    do {
      for (const end = this.now + 200; busy().length > 0; await this.pass(100))
        if (this.now > end) this.complain(`the messages of ${busy().join(", ")} are blocked`);
      names = await this.settled(this.accounts.list({ timeoutMs: 20_000 }));
      await this.settled(Promise.all(names.map((name) => this.accounts(name, { timeoutMs: 20_000 }).books())));
    } while (busy().length > 0);
    const all = await this.settled(Promise.all(names.map((name) => this.accounts(name, { timeoutMs: 20_000 }).books())));
    const books = new Map(names.map((name, index) => [name, all[index] as Books]));
    assert.deepEqual(
      [...books].flatMap(([name, { faults }]) => faults.map((fault) => `to ${name}, ${fault}`)),
      [],
    );
    const sent = [...books].flatMap(([from, each]) => Object.entries(each.sent).map(([to, count]) => `${from}>${to}: ${count}`));
    const received = [...books].flatMap(([to, each]) =>
      Object.entries(each.received).map(([from, count]) => `${from}>${to}: ${count}`),
    );
    assert.deepEqual(received.sort(), sent.sort(), "the credits differ from the payments");
    assert.equal(
      all.reduce((sum, { balance }) => sum + balance, 0),
      0,
      "the total has changed",
    );
    return books;
  }
}

/** The same kind, but its event handlers wait on the given clock instead of the real one. */
function withTiming(timing: () => Timing) {
  const bind = (port: KindPort): unknown => {
    const onReplica: KindPort["onReplica"] = (hook) =>
      port.onReplica((node) => hook(Object.assign(node, { [BACKGROUND]: { timing: timing(), node } })));
    const route: KindPort["route"] = (name) => {
      const node = port.route(name);
      return Object.assign(node, { [BACKGROUND]: { timing: timing(), node } });
    };
    return account[KIND].bind({ ...port, onReplica, route } as never);
  };
  return { [KIND]: { ...account[KIND], bind } };
}

function timingOf(clock: VirtualClock, random: SeededRandom): Timing {
  const setTimer = (ms: number, callback: () => void): (() => void) => {
    const timer = clock.setTimer(clock.now() + Math.round(1000 * ms), callback);
    return () => clock.clearTimer(timer);
  };
  const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimer(ms, resolve));
  const [now, begin] = [() => clock.now() / 1000, () => () => undefined];
  const asHandler: Timing["asHandler"] = (_activity, body) => body();
  return { now, random: () => random.below(1000) / 1000, nextTurn: () => sleep(0), sleep, setTimer, begin, asHandler };
}
