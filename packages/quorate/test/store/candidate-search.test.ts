/** The search for a lock's holder among data, on a server that reports leases in `keys_only` responses and on one that does not. */
import { describe, expect, test } from "vitest";
import {
  candidateKey,
  type Decoded,
  decodeTxnResponse,
  leaseInName,
  type SearchedTurn,
  searchingTurn,
  type TxnRequest,
  type TxnResponse,
} from "../../src/protocol/index.js";
import { inOneGo } from "../../src/store/steps.js";
import { bytes, TestStore, text } from "./harness.js";

const NAME = bytes("lock");
const ORIGIN = { clusterId: 1n, memberId: 2n, raftTerm: 3 };
const [HOLDER, WAITER, SELF] = [0xaan, 0xbbn, 0xccn];

function open(): TestStore {
  const store = new TestStore();
  for (const id of [HOLDER, WAITER, SELF]) store.grant(id, 60);
  return store;
}

function enter(store: TestStore, lease: bigint): number {
  store.put({ key: text(candidateKey(NAME, lease)), lease });
  return store.machine.currentRevision;
}

function recreate(store: TestStore, lease: bigint): void {
  store.delete({ key: text(candidateKey(NAME, lease)) });
  enter(store, lease);
}

function execute(store: TestStore, request: TxnRequest, omitsLeases: boolean): Decoded<TxnResponse> {
  const reply = inOneGo(store.machine.txnResponseInSteps(request, ORIGIN));
  if ("code" in reply) throw new Error(reply.message);
  const decoded = decodeTxnResponse(reply instanceof Uint8Array ? reply : Buffer.concat(reply));
  const operations = decoded.response.succeeded ? request.success : request.failure;
  for (const [index, each] of decoded.response.responses.entries()) {
    const operation = operations[index];
    if (omitsLeases && each.kind === "range" && operation?.kind === "range" && operation.request.keysOnly)
      for (const keyValue of each.response.kvs) Object.assign(keyValue, { lease: 0n });
  }
  return decoded;
}

function describeTurn(turn: SearchedTurn): string {
  if (turn.is === "waits") return `waits for ${text(turn.for)}`;
  return turn.is === "over" ? "over" : ["next", ...turn.detached.map(({ key }) => text(key))].join(" ");
}

describe.each([
  ["with leases in keys_only responses", false],
  ["without them, as in etcd 3.7", true],
])("%s", (_, omitsLeases) => {
  /** `between` is called after each request, with their number so far. */
  function search(store: TestStore, between: (requests: number) => void = () => undefined): string {
    const steps = searchingTurn(NAME, candidateKey(NAME, SELF), enter(store, SELF));
    let step = steps.next();
    for (let requests = 1; step.done !== true; requests += 1) {
      const response = execute(store, step.value, omitsLeases);
      between(requests);
      step = steps.next(response);
    }
    return describeTurn(step.value);
  }

  test("a lock without data takes one request", () => {
    const store = open();
    enter(store, HOLDER);
    expect(search(store, (requests) => expect(requests).toBe(1))).toBe("waits for lock/aa");
    expect(search(open(), (requests) => expect(requests).toBe(1))).toBe("next");
  });

  test("the waiter's immediate predecessor is found among data keys", () => {
    const store = open();
    enter(store, WAITER);
    enter(store, HOLDER);
    for (const key of ["lock/1", "lock/data", "lock/inner/bb"]) store.put({ key, lease: WAITER });
    expect(search(store)).toBe("waits for lock/aa");
  });

  test("newer candidates are ignored", () => {
    const store = open();
    store.put({ key: "lock/data" });
    expect(
      search(store, (requests) => {
        if (requests === 1) enter(store, HOLDER);
      }),
    ).toBe("next");
  });

  test.each([1, 2])("a holder's key that loses its lease after request %d still counts", (at) => {
    const store = open();
    enter(store, HOLDER);
    store.put({ key: "lock/data" });
    expect(
      search(store, (requests) => {
        if (requests === at) store.put({ key: "lock/aa" });
      }),
    ).toMatch(/lock\/aa$/);
  });

  test("a key without its lease counts as a holder's only if it was rewritten", () => {
    const store = open();
    enter(store, HOLDER);
    store.put({ key: "lock/aa", lease: WAITER });
    store.put({ key: "lock/bb" });
    expect(search(store)).toBe("next lock/aa");
  });

  test("a candidate whose key is deleted during the search is no longer in the queue", () => {
    const store = open();
    store.put({ key: "lock/data" });
    expect(search(store, () => void store.delete({ key: "lock/cc" }))).toBe("over");
  });

  test("6,400 data keys take at most one request for every 64", () => {
    const store = open();
    for (let id = 1000; id < 7400; id += 1) store.put({ key: `lock/${id}` });
    expect(search(store, (requests) => expect(requests).toBeLessThanOrEqual(omitsLeases ? 102 : 2))).toBe("next");
  });

  test("a candidate whose key is deleted and recreated during the search is no longer in the queue", () => {
    const store = open();
    store.put({ key: "lock/data" });
    expect(search(store, () => recreate(store, SELF))).toBe("over");
  });

  test("a candidate whose key was deleted and recreated before the search is no longer in the queue", () => {
    const store = open();
    const steps = searchingTurn(NAME, candidateKey(NAME, SELF), enter(store, SELF));
    recreate(store, SELF);
    const question = steps.next().value as TxnRequest;
    expect(steps.next(execute(store, question, omitsLeases)).value).toMatchObject({ is: "over" });
  });

  test("a key that becomes a candidate during the search is newer, and is ignored", () => {
    const store = open();
    store.put({ key: "lock/aa" });
    expect(
      search(store, (requests) => {
        if (requests === 2) recreate(store, HOLDER);
      }),
    ).toBe("next");
  });

  test("the holder is found among more data keys than one request can check", () => {
    const store = open();
    enter(store, HOLDER);
    for (let id = 1000; id < 1200; id += 1) store.put({ key: `lock/${id}` });
    expect(search(store)).toBe("waits for lock/aa");
  });
});

test.each<[string, bigint | null]>([
  ["a/7fffffffffffffff", 2n ** 63n - 1n],
  ["a/-8000000000000000", -(2n ** 63n)],
  ["a/b/2a", 42n],
  ["a/8000000000000000", null],
  ["a/02a", null],
  ["a/2A", null],
  ["a/0", null],
  ["a/", null],
  ["2a", null],
])("the lease ID in %s is %s", (key, id) => {
  expect(leaseInName(bytes(key))).toBe(id);
});
