/** Which cluster a client uses, step by step. */
import { expect, test } from "vitest";
import {
  admits,
  advance,
  describeConflict,
  type Identity,
  isInDoubt,
  UNPINNED,
  type View,
} from "../../src/client/transport/cluster-pin.js";

const AGE_MS: Record<string, number> = { "": 0, "-": 1, "*": 60_000 };

/**
 * One word per endpoint: `A` is a member of cluster A that has a leader, and `a` one that has none. `A-` responded a moment before
 * this step, and `A*` long ago.
 */
function viewsOf(words: string, now: number): View[] {
  const identityOf = (word: string): Identity => {
    if (word.length > 2) return { is: word } as Identity;
    const ledAt = word === word.toLowerCase() ? null : now - (AGE_MS[word.slice(1)] ?? 0);
    return { is: "member", id: BigInt(`0x${word[0]}`), ledAt };
  };
  return words.split(" ").map((word, index) => ({ address: `${index}`, ...identityOf(word) }));
}

class Client {
  #state = UNPINNED;
  #now = 0;
  #views: View[] = [];

  /** Shows the views for this long, and returns the endpoints that calls may use. */
  sees(words: string, forMs = 0): string {
    const until = this.#now + forMs;
    for (; ; this.#now = Math.min(this.#now + 500, until)) {
      this.#views = viewsOf(words, this.#now);
      this.#state = advance(this.#state, this.#views, this.#now);
      if (this.#now === until) break;
    }
    const admitted = this.#views.filter((view) => admits(this.#state, this.#views, view)).map(({ address }) => address);
    return [...(this.#state.isConflict ? ["conflict"] : []), ...admitted].join(" ");
  }

  pause(ms: number): void {
    this.#now += ms;
  }

  get doubts(): number {
    return this.#views.filter((view) => isInDoubt(this.#state, view)).length;
  }
}

function pinnedToA(): Client {
  const client = new Client();
  expect(client.sees("A A A")).toBe("0 1 2");
  return client;
}

test("endpoints that agree are not asked again, with or without a leader", () => {
  const client = pinnedToA();
  expect([client.sees("A* a anonymous", 60_000), client.doubts]).toEqual(["0 1 2", 0]);
});

test.each(["dialing", "asking"])("the first call waits 100 ms for an endpoint that is %s", (silent) => {
  const client = new Client();
  expect([client.sees(`A ${silent}`, 99), client.sees(`A ${silent}`, 1)]).toEqual(["", "0"]);
});

test("the first call waits longer for a server that has rejected the token, but not forever", () => {
  const client = new Client();
  expect([client.sees("A loggingIn", 2999), client.sees("A loggingIn", 1)]).toEqual(["", "0"]);
});

test("a client that starts between two leaders uses neither", () => {
  const client = new Client();
  expect([client.sees("A asking asking"), client.sees("A B B", 60_000)]).toEqual(["", "conflict"]);
});

test("a leftover member without a leader is ignored, and asked again", () => {
  const client = new Client();
  expect([client.sees("b A A", 60_000), client.doubts]).toEqual(["1 2", 1]);
});

test("a client that starts during an election leaves the leftover member soon after it", () => {
  const client = new Client();
  expect([client.sees("b a a", 60_000), client.doubts, client.sees("b A A", 500)]).toEqual(["0", 3, "1 2"]);
});

test("an election does not send calls to another cluster, or to a server without an ID", () => {
  const client = pinnedToA();
  expect([client.sees("a failed B", 9000), client.sees("A failed B")]).toEqual(["0", "conflict 0"]);
});

test.each(["a B", "dialing B", "failed B"])("a conflict lasts for ten seconds of %s", (words) => {
  const client = pinnedToA();
  client.sees("A B", 5000);
  expect(client.sees(words, 9500)).toMatch(/^conflict/);
  expect(client.sees(words, 1000)).toBe("1");
});

test("a conflict ends in favor of the pinned cluster if the other one stops", () => {
  const client = pinnedToA();
  expect([client.sees("A B"), client.sees("A dialing", 10_000), client.doubts]).toEqual(["conflict 0", "0", 0]);
});

test("a pause of the process does not end a conflict", () => {
  const client = pinnedToA();
  client.sees("A B");
  client.pause(3_600_000);
  expect(client.sees("a B")).toBe("conflict 0");
});

test("the pin moves at once after a restore behind the same addresses", () => {
  const client = pinnedToA();
  expect([client.sees("b b b"), client.sees("B b b"), client.sees("B B B", 60_000)]).toEqual(["", "0 1 2", "0 1 2"]);
});

test.each(["A*", "A-"])("what a proxy's connection reported before a restore (%s) does not cause a conflict", (old) => {
  const client = pinnedToA();
  expect([client.sees(`${old} ${old} B`), client.doubts]).toEqual(["0 1", 3]);
  expect([client.sees(`${old} B B`), client.sees("B B B")]).toEqual(["0", "0 1 2"]);
});

test("a conflict begins with the pinned cluster's first response after the other cluster has appeared", () => {
  const client = pinnedToA();
  expect(client.sees("A- B")).toBe("0");
  client.pause(100);
  expect(client.sees("A- B-")).toBe("conflict 0");
});

test("before a cluster is pinned, responses conflict in whatever order they arrive", () => {
  const client = new Client();
  expect([client.sees("A- asking"), client.sees("A- B")]).toEqual(["", "conflict"]);
});

test("an old response from another cluster does not cause a conflict", () => {
  const client = pinnedToA();
  expect([client.sees("a B"), client.sees("A B*")]).toEqual(["0", "0"]);
});

test("servers whose ID cannot be learned are used if there are no others", () => {
  expect([new Client().sees("failed dialing"), new Client().sees("failed asking")]).toEqual(["0", ""]);
});

test("the wait for other endpoints starts with the first response, however late that is", () => {
  const client = new Client();
  client.pause(60_000);
  expect([client.sees("A failed dialing", 99), client.sees("A failed dialing", 1)]).toEqual(["", "0"]);
});

test("a cluster that was pinned during its election is asked again before the client leaves it", () => {
  const client = new Client();
  expect([client.sees("a dialing", 100), client.sees("a B"), client.sees("A B")]).toEqual(["0", "0", "conflict 0"]);
});

test("the pin does not move to a cluster that has lost its leader", () => {
  const client = pinnedToA();
  expect([client.sees("a B"), client.sees("dialing b", 500)]).toEqual(["0", ""]);
});

test("the cluster that the pin has left causes no further questions", () => {
  const client = pinnedToA();
  expect([client.sees("B B B"), client.doubts]).toEqual(["0 1 2", 0]);
});

test("a server that could not tell its ID is asked again, and not used during another's login", () => {
  const client = new Client();
  expect([client.sees("failed loggingIn"), client.doubts]).toEqual(["", 1]);
});

test("calls are refused only during a conflict, with the addresses of each cluster", () => {
  const refusal = (words: string) => describeConflict(advance(UNPINNED, viewsOf(words, 0), 0));
  expect(refusal("A b A")).toBeNull();
  expect(refusal("A B A")).toContain("cluster a at 0, 2; cluster b at 1");
});
