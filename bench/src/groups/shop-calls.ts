/** The methods of member.ts for a shop with many carts. They also run on release 0.14.0. shards.ts and large-shop.ts drive them. */
import { randomUUID } from "node:crypto";
import { defineMachine, RaftError, type RaftHost, type StateMachine } from "@quorate/raft";
import { RoutedWrites } from "./routed-writes.js";

const MONTH_MS = 30 * 86_400_000;
const PATIENT = { timeoutMs: 60_000 };

/** A filled cart takes about 110 bytes. The second version migrates every cart. */
const cartOf = (version: number) =>
  defineMachine({
    version,
    initial: { owner: "", items: [] as { sku: string; count: number; cents: number }[], updates: 0, reminders: 0 },
    migrations: version === 1 ? {} : { 2: (state) => ({ ...state, owner: state.owner.toUpperCase() }) },
    commands: {
      fill(state, owner: string) {
        if (state.owner !== "") return;
        state.owner = owner;
        state.items.push({ sku: "sku-000417", count: 2, cents: 1299 });
        this.after(MONTH_MS, "expire");
      },
      update: (state) => ++state.updates,
      remindAt(_state, time: number) {
        this.after(Math.max(0, time - Date.now()), "remind");
      },
      remind: (state) => ++state.reminders,
      expire() {
        this.destroy();
      },
    },
    queries: { reminders: (state) => state.reminders },
  });

/** Passes each message on, until its time is over. */
const relay = defineMachine({
  version: 1,
  initial: { received: 0 },
  events: {} as { passed: number },
  commands: {
    pass(state, until: number) {
      state.received += 1;
      if (Date.now() < until) this.emit("passed", until);
    },
  },
});

export const shopKinds = (version: number) => ({ cart: cartOf(version), relay });

export type ShopHost = RaftHost<StateMachine, ReturnType<typeof shopKinds>>;

/** The names are in no order, like those of real users. */
const cartName = (index: number): string => `user-${(Math.imul(index, 0x9e3779b1) >>> 0).toString(36)}`;
const below = (count: number): number => Math.floor(Math.random() * count);

export interface Share {
  readonly from: number;
  readonly to: number;
  readonly callers: number;
}

async function forEach({ from, to, callers }: Share, call: (name: string) => Promise<unknown>): Promise<void> {
  let next = from;
  const work = async (): Promise<void> => {
    while (next < to) await call(cartName(next++));
  };
  await Promise.all(Array.from({ length: callers }, work));
}

export function shopMethods(hostOf: () => ShopHost) {
  const cart = (name: string) => hostOf().objects.cart(name, PATIENT);
  /** Ten million take long enough for a leader to change. The command may be repeated. */
  const fill = (name: string): Promise<unknown> =>
    cart(name)
      .fill(`${name}@example.com`)
      .catch((error: unknown) => {
        if (!(error instanceof RaftError) || (error.retry !== "now" && error.outcome !== "unknown")) throw error;
        return fill(name);
      });
  let [passed, stopRelays] = [0, async (): Promise<void> => undefined];
  let writes: RoutedWrites | null = null;

  return {
    fillCarts: (share: Share) => forEach(share, fill),
    remindCarts: (share: Share, time: number) => forEach(share, (name) => cart(name).remindAt(time)),
    /** How many of these carts have not been reminded exactly once. */
    async countMisses(share: Share) {
      let misses = 0;
      await forEach(share, async (name) => {
        if ((await cart(name).reminders()) !== 1) misses += 1;
      });
      return misses;
    },
    /** Returns the number of successful commands. A failed one is reported, but does not end a run that takes an hour. */
    async updateCarts(carts: number, callers: number, ms: number, hasKeys: boolean) {
      const [{ objects }, end] = [hostOf(), performance.now() + ms];
      const failures: string[] = [];
      let updates = 0;
      const work = async (): Promise<void> => {
        while (performance.now() < end) {
          try {
            await objects.cart(cartName(below(carts)), hasKeys ? { key: randomUUID() } : undefined).update();
            updates += 1;
          } catch (error) {
            if (!(error instanceof RaftError)) throw error;
            failures.push(error.message);
          }
        }
      };
      await Promise.all(Array.from({ length: callers }, work));
      if (failures.length > 0) process.stderr.write(`${failures.length} commands failed, the first because ${failures[0]}\n`);
      return updates;
    },
    async handleRelays(relays: number, concurrency: number | null) {
      const { objects } = hostOf();
      await stopRelays();
      const pass = async (until: number, { key }: { readonly key: string }): Promise<void> => {
        await objects.relay(`relay-${below(relays)}`, { key }).pass(until);
        if (Date.now() < until) passed += 1;
      };
      const handling = objects.relay.handle({ passed: pass }, concurrency === null ? {} : { concurrency });
      stopRelays = () => handling.close();
    },
    async startMessages(relays: number, each: number, until: number) {
      const start = (index: number) =>
        hostOf()
          .objects.relay(`relay-${index % relays}`, PATIENT)
          .pass(until);
      await Promise.all(Array.from({ length: relays * each }, (_, index) => start(index)));
    },
    takePassed() {
      const count = passed;
      passed = 0;
      return count;
    },
    /** The totals of this host's replicas. */
    totals() {
      const host = hostOf();
      const machines = host.status().groups.flatMap(({ name }) => host.group(name)?.status().machine ?? []);
      const sum = (of: (machine: (typeof machines)[number]) => number) => machines.reduce((total, each) => total + of(each), 0);
      return {
        timers: sum(({ timers }) => timers),
        events: sum(({ events }) => events),
        outdated: sum(({ version, stateVersion }) => Number(stateVersion < version)),
      };
    },
    /** Every shard must respond. */
    readShards: () => hostOf().objects.cart.list({ limit: 1, timeoutMs: 600_000 }),
    startUpdates(carts: number, perSecond: number) {
      writes = new RoutedWrites(perSecond, () =>
        hostOf()
          .objects.cart(cartName(below(carts)))
          .update(),
      );
    },
    stopUpdates: () => (writes as RoutedWrites).stop(),
  };
}
