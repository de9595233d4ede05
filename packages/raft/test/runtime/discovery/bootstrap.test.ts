import { expect, test } from "vitest";
import { afterStep, type BootstrapStep, Proposer, UNPROMISED } from "../../../src/runtime/discovery/bootstrap.js";
import type { AcceptorState, ClusterSeed, ProbeResponse } from "../../../src/runtime/discovery/probe.js";
import { runTask } from "../../../src/runtime/task.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";

/** Acceptors at named addresses, whose messages are delivered in an order that the test chooses. */
class Acceptors {
  readonly names = new Map<string, string>();
  readonly states = new Map<string, AcceptorState>();
  readonly pending: ((isLost: boolean) => void)[] = [];
  readonly chosen: ClusterSeed[] = [];
  readonly random: SeededRandom;

  constructor(addresses: readonly string[], seed = 1) {
    this.random = new SeededRandom(seed);
    for (const address of addresses) this.names.set(address, address);
  }

  proposer(name: string, expected = 3): (addresses: readonly string[]) => void {
    const ask = (address: string, step: BootstrapStep, done: (response: ProbeResponse | null) => void): void =>
      void this.pending.push((isLost) => {
        const acceptorName = this.names.get(address);
        if (acceptorName === undefined || (isLost && this.random.chance(500))) return done(null);
        const acceptor = afterStep(this.states.get(acceptorName) ?? UNPROMISED, step);
        this.states.set(acceptorName, acceptor);
        const from = {
          name: acceptorName,
          incarnation: 1n,
          address,
          settings: "",
          cluster: null,
          leader: null,
          isLeaving: false,
        };
        done(isLost ? null : { from, acceptor, verdict: null });
      });
    const proposer = new Proposer({ name, expect: expected, voters: 3, random: this.random, ask }, null);
    return (addresses) =>
      runTask(
        () => proposer.propose(addresses),
        (_error, cluster) => cluster !== null && this.chosen.push(cluster),
      );
  }

  deliver(count = Number.POSITIVE_INFINITY): void {
    for (let done = 0; done < count && this.pending.length > 0; done += 1) this.pending.shift()?.(false);
  }

  get voters(): readonly string[] {
    return this.chosen.map(({ initialVoters }) => initialVoters.map(({ name }) => name).join(""));
  }
}

test("a ballot needs every discovered address, at least `expect` distinct replicas, and the proposer among them", () => {
  const acceptors = new Acceptors(["a", "b", "c", "d"]);
  acceptors.names.set("alias", "a");
  const propose = acceptors.proposer("a");
  for (const addresses of [
    ["a", "b"],
    ["a", "b", "alias"],
    ["b", "c", "d"],
    ["a", "b", "c", "silent"],
  ]) {
    propose(addresses);
    acceptors.deliver();
    expect(acceptors.chosen, addresses.join()).toEqual([]);
  }
  propose(["a", "b", "c", "d"]);
  acceptors.deliver();
  expect(acceptors.voters).toEqual(["abc"]);
});

test("a replica that is replaced between the phases fails the ballot, and the next ballot completes the same choice", () => {
  const acceptors = new Acceptors(["a", "b", "c"]);
  const propose = acceptors.proposer("a");
  propose(["a", "b", "c"]);
  acceptors.deliver(3);
  acceptors.names.set("c", "x");
  acceptors.deliver();
  expect(acceptors.chosen).toEqual([]);
  propose(["a", "b", "c"]);
  acceptors.deliver();
  expect(acceptors.voters).toEqual(["abc"]);
});

test("competing proposers with overlapping views choose one cluster, in any message order and with losses", () => {
  const all = ["a", "b", "c", "d", "e"];
  let contested = 0;
  for (let seed = 1; seed <= 1500; seed += 1) {
    const acceptors = new Acceptors(all, seed);
    const { random, pending } = acceptors;
    const proposers = all.map((name) => ({ name, propose: acceptors.proposer(name) }));
    for (let step = 0; step < 150; step += 1) {
      const proposer = pending.length === 0 || random.chance(100) ? random.pick(proposers) : undefined;
      if (proposer === undefined) pending.splice(random.below(pending.length), 1)[0]?.(random.chance(80));
      else proposer.propose(all.filter((name) => name === proposer.name || random.chance(550)));
    }
    expect(new Set(acceptors.chosen.map(({ id }) => id)).size, `seed ${seed}`).toBeLessThan(2);
    if (acceptors.chosen.length > 1) contested += 1;
  }
  expect(contested).toBeGreaterThan(300);
});
