/**
 * Rolling deploys on hosts, whose groups migrate independently, with routes, watches and the balancer. In the model, each call runs on
 * the state version of its code, so every statement shows $5 per deposit.
 */
import { seedCount } from "@quorate/test-support";
import { assert, expect, onTestFinished, test, vi } from "vitest";
import type { RaftError, RaftHost, RaftNode } from "../../../src/index.js";
import { SeededRandom } from "../../../src/sim/index.js";
import { brokenCents, cents, DEPOSIT, dollars, heldCents, onlyCents, type Release, withNotes } from "../../machine/bank.js";
import { Fleet } from "../../runtime/host/fleet.js";
import { NO_TIMEOUT } from "../no-timeout.js";

const SEEDS = Math.ceil(Number(process.env["VERSIONED_SEEDS"] ?? seedCount(20)) / 10);
const FIRST_SEED = Number(process.env["VERSIONED_FIRST_SEED"] ?? 1);
const HOSTS = ["a", "b", "c", "d"];
const GROUPS = ["g0", "g1", "g2"];

class Deploys {
  readonly fleet: Fleet;
  readonly random: SeededRandom;
  readonly releases = new Map(HOSTS.map((host) => [host, dollars]));
  /** The errors of calls whose own host kept running. */
  readonly errors: { readonly call: string; readonly error: RaftError }[] = [];
  readonly #wrong: string[] = [];
  readonly #outcomes = new Map<number, { readonly group: string; outcome: RaftError["outcome"] }>();
  readonly #clients = new Map<string, AbortController>();

  constructor(seed: number) {
    this.random = new SeededRandom(seed, 1);
    const each = (host: string) => ({ stateMachine: this.releases.get(host) as never });
    this.fleet = new Fleet(HOSTS.join(""), GROUPS.length, { seed, each, options: { balanceLeaders: true } });
    // The machine's timers use `Date.now()`. Mock it, so that a seed's run does not depend on the computer's speed.
    const wallClock = vi.spyOn(Date, "now").mockImplementation(() => Math.round(Date.UTC(2030, 0) + this.fleet.now * 1000));
    onTestFinished(() => wallClock.mockRestore());
    for (const host of HOSTS) this.#startClients(host);
  }

  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 200) {
      for (const [host, { signal }] of this.#clients) this.#call(host, this.random.pick(GROUPS) as string, signal);
      await this.fleet.pass(200);
    }
    assert.deepEqual(this.#wrong, []);
  }

  async stop(host: string, crashes: boolean): Promise<void> {
    this.#clients.get(host)?.abort();
    this.#clients.delete(host);
    if (!crashes) await this.fleet.settled(this.#api(host).close());
    this.fleet.kill(host);
  }

  /** Restarts the hosts one at a time, each when the previous one is ready. */
  async roll(release: Release, hosts: readonly string[], crashPerMille = 0): Promise<void> {
    for (const host of hosts) {
      await this.stop(host, this.random.chance(crashPerMille));
      await this.pass(this.random.below(2000));
      this.releases.set(host, release);
      this.fleet.start(host);
      const isReady = (): boolean => this.fleet.at(host).opened && this.#api(host).readiness().ready;
      for (const end = this.fleet.now + 70; !isReady(); await this.pass(200))
        assert(this.fleet.now < end, `${host} is not ready`);
      this.#startClients(host);
      await this.pass(this.random.below(2000));
    }
  }

  shuffled(): string[] {
    const order = new Map(HOSTS.map((host) => [host, this.random.below(1000)]));
    return [...this.#clients.keys()].sort((a, b) => (order.get(a) ?? 0) - (order.get(b) ?? 0));
  }

  /** One value for each group, from a replica on a running host. */
  ofGroups(read: (status: ReturnType<RaftNode["status"]>) => number | undefined): number[] {
    const values = (group: string) =>
      [...this.#clients.keys()].map((host) => read((this.#api(host).group(group) as RaftNode).status()) ?? 0);
    return GROUPS.map((group) => Math.max(...values(group)));
  }

  /** Every acknowledged deposit is in its group, and none that was reported as not executed. */
  async finish(): Promise<void> {
    const [host = ""] = this.#clients.keys();
    for (const each of this.#clients.values()) each.abort();
    await this.fleet.pass(2000);
    for (const group of GROUPS) {
      const stored = new Set(await this.fleet.settled(cents.at(this.#api(host).route(group)).deposits()));
      for (const [id, call] of this.#outcomes)
        if (call.group === group && call.outcome !== "unknown")
          assert.equal(stored.has(id), call.outcome === "executed", `deposit ${id}`);
      assert.isAbove(stored.size, 10);
    }
    assert.deepEqual(this.#wrong, []);
  }

  #api(host: string): RaftHost<ReturnType<Release>> {
    return this.fleet.api(host) as RaftHost<ReturnType<Release>>;
  }

  #startClients(host: string): void {
    const stop = new AbortController();
    this.#clients.set(host, stop);
    const watch = async (group: string): Promise<void> => {
      const route = this.#api(host).route(group);
      for await (const statement of cents.watchQuery(route, "statement", { signal: stop.signal })) this.#check(statement);
    };
    watch(this.random.pick(GROUPS) as string).catch(this.#failed("watch", stop.signal));
  }

  #call(host: string, group: string, signal: AbortSignal): void {
    const [api, release] = [this.#api(host), this.releases.get(host) as Release];
    const bank = release.at(api.route(group));
    const [id, call] = [this.#outcomes.size, { group, outcome: "unknown" as RaftError["outcome"] }];
    this.#outcomes.set(id, call);
    const deposit = bank.deposit(id).then(this.#check);
    deposit.then(
      () => (call.outcome = "executed"),
      (error: RaftError) => (call.outcome = error.outcome),
    );
    deposit.catch(this.#failed("command", signal));
    bank.statement().then(this.#check, this.#failed("query", signal));
    if (this.random.chance(200)) bank.depositLater(-1 - id, this.random.below(3000)).catch(this.#failed("command", signal));
    const node = api.group(group) as RaftNode<ReturnType<Release>>;
    if (node.status().state === "running")
      release.client(node).read(release.statement).then(this.#check, this.#failed("read", signal));
  }

  readonly #check = (statement: { dollars: number; deposits: number }): void => {
    if (statement.dollars !== DEPOSIT * statement.deposits) this.#wrong.push(JSON.stringify(statement));
  };

  #failed(call: string, signal: AbortSignal): (error: RaftError) => void {
    return (error) => {
      if (!signal.aborted) this.errors.push({ call, error });
    };
  }
}

const seeds = Array.from({ length: SEEDS }, (_, at) => FIRST_SEED + at);

test.each(seeds)(
  "planned deploys fail no call, and leadership does not go back and forth (seed %i)",
  NO_TIMEOUT,
  async (seed) => {
    const deploys = new Deploys(seed);
    const terms = () => deploys.ofGroups(({ currentTerm }) => currentTerm);
    await deploys.roll(withNotes, deploys.shuffled());
    expect(deploys.errors).toEqual([]);

    const order = deploys.shuffled();
    const before = terms();
    await deploys.roll(cents, order.slice(0, 2));
    // Long enough for the balancer, which may make one transfer among the old hosts.
    await deploys.pass(25_000);
    const settled = terms();
    for (const [at, term] of settled.entries()) expect(term - (before[at] ?? 0)).toBeLessThanOrEqual(3);
    await deploys.pass(45_000);
    expect(terms()).toEqual(settled);
    expect(deploys.ofGroups(({ machine }) => machine?.stateVersion)).toEqual([2, 2, 2]);

    await deploys.roll(cents, order.slice(2));
    await deploys.roll(onlyCents, deploys.shuffled());
    await deploys.finish();
    // Only a read of a host's own replica has to wait for a migration that rewrites values.
    expect(deploys.errors.filter(({ call, error }) => call !== "read" || error.reason !== "migrationPending")).toEqual([]);
  },
);

test.each(seeds)(
  "crashes, rollbacks, a failing migration and a lost host give no wrong result (seed %i)",
  NO_TIMEOUT,
  async (seed) => {
    const deploys = new Deploys(seed);
    const { random } = deploys;
    const canaries = deploys.shuffled().slice(0, 1);
    await deploys.roll(cents, canaries, 500);
    await deploys.roll(dollars, canaries, 500);
    await deploys.roll(random.chance(500) ? withNotes : heldCents, deploys.shuffled(), 500);

    await deploys.roll(brokenCents, deploys.shuffled(), 500);
    await deploys.pass(4000);
    expect(deploys.errors.filter(({ call, error }) => call === "command" && error.reason === "migrationFailed")).not.toEqual([]);
    if (random.chance(500)) await deploys.roll(withNotes, deploys.shuffled(), 500);

    const [lost = "", ...others] = deploys.shuffled();
    await deploys.roll(cents, others, 500);
    await deploys.stop(lost, true);
    await deploys.pass(8000);
    expect(deploys.ofGroups(({ machine }) => machine?.stateVersion)).toEqual([3, 3, 3]);
    await deploys.finish();
  },
);

test("a leader that is closing does not get the leadership back", async () => {
  let others = withNotes;
  const each = (host: string) => ({ stateMachine: (host === "a" ? withNotes : others) as never });
  const fleet = new Fleet("abc", 1, { each });
  const nodeOn = (host: string) => fleet.api(host).group("g0") as RaftNode<ReturnType<Release>>;
  fleet.transfer("a", "g0", "a");
  others = cents;
  for (const host of "bc") {
    fleet.close(host);
    fleet.start(host);
    fleet.run(2000);
    // It hands the leadership back, and knows the code of `a` from then on.
    fleet.transfer("a", "g0", host);
    fleet.run(2000);
  }
  const [node, { currentTerm }] = [nodeOn("a"), nodeOn("a").status()];
  // The pending command keeps the replica running after it has handed over.
  await fleet.settled(Promise.allSettled([withNotes.client(node).deposit(1), node.close()]));
  expect(await fleet.settled(cents.client(nodeOn("b")).deposit(2))).toMatchObject({ version: 3 });
  expect(nodeOn("b").status().currentTerm).toBe(currentTerm + 1);
});
