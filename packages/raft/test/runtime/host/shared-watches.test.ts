/** Routed watches share their requests, and none can tell. */
import { describe, expect, it, vi } from "vitest";
import { type DefinedMachine, defineMachine, type GroupRoute } from "../../../src/index.js";
import type { Call, CallRequest } from "../../../src/runtime/host/routing/call.js";
import { SharedWatches } from "../../../src/runtime/host/routing/shared-watches.js";
import { Fleet } from "./fleet.js";

/** The groups g0 and g1 are on a, b and c, and on b, c and d. */
function setUp(host: string) {
  const runs = { count: 0 };
  const board = defineMachine({
    version: 1,
    initial: { score: 0 },
    commands: { set: (state, score: number) => void Object.assign(state, { score }) },
    queries: {
      score(state, bonus: number) {
        runs.count += 1;
        return { score: state.score + bonus, bytes: Uint8Array.of(state.score) };
      },
    },
  });
  const world = new Fleet("abcde", 2, { options: { stateMachine: board as never } });
  const route = (group: string) => world.api(host).route(group) as GroupRoute<DefinedMachine<{ score: number }>>;
  const set = (score: number, group = "g0") => world.settled(board.at(route(group)).set(score));
  /** Opens a watch, and takes its first result. */
  async function open(bonus = 0, group = "g0") {
    const watch = board.watchQuery(route(group), "score", { args: [bonus] });
    const first = (await world.settled(watch.next())).value?.score;
    return Object.assign(watch, { first, score: async () => (await watch.next()).value?.score });
  }
  return { world, runs, set, open };
}

describe.each([
  ["with a replica", "b"],
  ["without a replica", "e"],
])("on a host %s", (_title, host) => {
  it("equal watches cost as much as one", async () => {
    async function runsPerChange(count: number): Promise<number> {
      const { world, runs, set, open } = setUp(host);
      const watches: Awaited<ReturnType<typeof open>>[] = [];
      // The log grows in between, so each has seen the same result at another index.
      while (watches.length < count) watches.push((await Promise.all([open(), set(0)]))[0]);
      runs.count = 0;
      for (const score of [1, 2, 3]) {
        const next = Promise.all(watches.map((watch) => watch.score()));
        await world.pass(40);
        await set(score);
        expect(new Set(await world.settled(next))).toEqual(new Set([score]));
      }
      return runs.count;
    }
    expect(await runsPerChange(20)).toBe(await runsPerChange(1));
  });

  it("other arguments and other groups have their own results", async () => {
    const { world, set, open } = setUp(host);
    await set(10, "g1");
    await set(10);
    const next = Promise.all([await open(), await open(100), await open(0, "g1")].map((watch) => watch.score()));
    await set(11);
    await set(12, "g1");
    expect(await world.settled(next)).toEqual([11, 111, 12]);
  });

  it("a watch can modify its result, fall behind or end without affecting another", async () => {
    const { world, set, open } = setUp(host);
    const [leaving, rude, slow, other] = [await open(), await open(), await open(), await open()];
    const left = leaving.next();
    const modified = rude.next().then(({ value }) => value && Object.assign(value, { score: -1 }).bytes.fill(9));
    const next = other.next();
    await world.pass(40);
    await leaving.return();
    await set(1);
    await world.settled(modified);
    expect([await left, (await next).value]).toEqual([{ done: true }, { score: 1, bytes: Uint8Array.of(1) }]);
    await set(2);
    expect(await world.settled(other.score())).toBe(2);
    void other.next();
    await set(3);
    expect((await open()).first).toBe(3);
    await world.pass(40);
    expect(await world.settled(slow.score())).toBe(3);
  });
});

it("a shared result never takes a watch back in time, and the request ends with its last watch", () => {
  const calls: { readonly request: CallRequest; readonly settle: Call["settle"]; readonly giveUp: () => void }[] = [];
  const shared = new SharedWatches(
    (request, settle) => calls[calls.push({ request, settle, giveUp: vi.fn<() => void>() }) - 1] ?? null,
  );
  const hold = (index: number) => {
    const previous = { record: { group: 1 } as never, id: 0, queryDigest: "query", seen: { index, digest: "same" } };
    const settle = vi.fn<Call["settle"]>();
    const request = {
      name: "g",
      operation: "query",
      message: new Uint8Array(),
      caller: "",
      timeoutMs: undefined,
      previous,
    } as const;
    return { settle, watch: shared.hold(request, previous, settle) };
  };
  const [early, late, later] = [hold(5), hold(9), hold(9)];
  calls[0]?.settle(null, { index: 7, term: 0, result: new Uint8Array() }, null);
  expect([early, late, later].map(({ settle }) => settle.mock.calls.length)).toEqual([1, 0, 0]);
  expect(calls.map(({ request }) => request.previous?.seen.index)).toEqual([5, 9]);
  late.watch.giveUp("aborted");
  expect(calls[1]?.giveUp).not.toHaveBeenCalled();
  later.watch.giveUp("aborted");
  expect(calls[1]?.giveUp).toHaveBeenCalledOnce();
});
