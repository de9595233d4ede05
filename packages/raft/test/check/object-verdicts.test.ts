/**
 * Small histories of every object except registers. Their verdict is obvious to a reader, and each kind has valid and invalid
 * ones.
 */
import { describe, expect, test } from "vitest";
import {
  checkHistory,
  counter,
  counterModel,
  HistoryError,
  keyValue,
  keyValueModel,
  MODEL_NAMES,
  modelByName,
  multiRegister,
  mutex,
  type Operation,
  queue,
  set,
} from "../../src/check/index.js";
import { checkCases, operation, type Times } from "./cases.js";

function refuses(model: Parameters<typeof checkHistory>[1], cases: readonly (readonly [string, Operation])[]): void {
  test.each(cases)("an invalid operation is explained: %s", (message, wrong) => {
    expect(() => checkHistory([wrong], model)).toThrow(HistoryError);
    expect(() => checkHistory([wrong], model)).toThrow(message);
  });
}

describe("key-value", () => {
  const get = (times: Times, value: unknown, key = "a"): Operation => operation("get", times, null, value, key);
  const put = (times: Times, value: unknown, key = "a"): Operation => operation("put", times, value, null, key);
  const append = (times: Times, text: string): Operation => operation("append", times, text, null, "a");
  const remove = (times: Times): Operation => operation("delete", times, null, null, "a");
  const cas = (times: Times, expected: unknown, value: unknown, swapped = true): Operation =>
    operation("cas", times, [expected, value], swapped, "a");

  checkCases(keyValue, [
    ["a key is initially absent", "linearizable", [get([0, 1], null)]],
    ["a get returns a value that was never put", "not", [get([0, 1], "x")]],
    ["a get returns the value that was put", "linearizable", [put([0, 1], { n: 1 }), get([2, 3], { n: 1 })]],
    ["a stale get", "not", [put([0, 1], "x"), put([2, 3], "y"), get([4, 5], "x")]],
    ["a get returns another key's value", "not", [put([0, 1], "x", "b"), get([2, 3], "x", "a")]],
    ["a deleted key is absent", "linearizable", [put([0, 1], "x"), remove([2, 3]), get([4, 5], null)]],
    ["a deleted key is still present", "not", [put([0, 1], "x"), remove([2, 3]), get([4, 5], "x")]],
    ["an open delete is seen", "linearizable", [put([0, 1], "x"), remove([2, null]), get([4, 5], "x"), get([6, 7], null)]],
    ["an open delete is seen and then undone", "not", [put([0, 1], "x"), remove([2, null]), get([4, 5], null), get([6, 7], "x")]],
    ["appends are seen in order", "linearizable", [append([0, 1], "x"), append([2, 3], "y"), get([4, 5], "xy")]],
    ["appends are seen in the wrong order", "not", [append([0, 1], "x"), append([2, 3], "y"), get([4, 5], "yx")]],
    [
      "concurrent appends are seen in either order",
      "linearizable",
      [append([0, 3], "x"), append([0, 3], "y"), get([4, 5], "yx")],
    ],
    [
      "two readers disagree on the order",
      "not",
      [append([0, 3], "x"), append([0, 3], "y"), get([4, 5], "yx"), get([4, 5], "xy")],
    ],
    ["one append is lost", "not", [append([0, 1], "x"), append([2, 3], "y"), get([4, 5], "y")]],
    ["an open append is seen twice", "not", [append([0, null], "x"), get([4, 5], "xx")]],
    [
      "an open append takes effect late",
      "linearizable",
      [append([0, null], "x"), append([1, 2], "y"), get([3, 4], "y"), get([5, 6], "yx")],
    ],
    [
      "a later put contains the text of an open append",
      "linearizable",
      [append([0, null], "x"), put([1, 2], "ax"), get([3, 4], "ax")],
    ],
    [
      "one appended string equals two others concatenated",
      "linearizable",
      [
        append([0, 1], "a"),
        append([2, null], "ab"),
        append([3, 4], "b"),
        get([5, 6], "ab"),
        get([7, 8], "ab"),
        get([9, 10], "abab"),
      ],
    ],
    [
      "an open append of an empty string creates the key",
      "linearizable",
      [append([0, null], ""), get([3, 4], ""), get([5, 6], "")],
    ],
    ["a key that an open append created disappears again", "not", [append([0, null], ""), get([3, 4], ""), get([5, 6], null)]],
    [
      "a cas creates a key only if it is absent",
      "linearizable",
      [cas([0, 1], null, "x"), cas([2, 3], null, "y", false), get([4, 5], "x")],
    ],
    ["two cas operations both create the key", "not", [cas([0, 3], null, "x"), cas([0, 3], null, "y")]],
    ["a cas fails although the value matches", "not", [put([0, 1], "x"), cas([2, 3], "x", "y", false)]],
    [
      "a cas fails because of an open append",
      "linearizable",
      [put([0, 1], "x"), append([2, null], "y"), cas([3, 4], "x", "z", false)],
    ],
    [
      "a cas compares values by content",
      "linearizable",
      [put([0, 1], { a: 1, b: 2 }), cas([2, 3], { b: 2, a: 1 }, "y"), get([4, 5], "y")],
    ],
  ]);

  checkCases(keyValueModel({ initial: "" }), [
    ["a missing key reads as the initial empty string", "linearizable", [get([0, 1], ""), append([2, 3], "x"), get([4, 5], "x")]],
    ["a deleted key reads as the initial empty string", "linearizable", [put([0, 1], "x"), remove([2, 3]), get([4, 5], "")]],
    ["a missing key reads as null despite an initial value", "not", [get([0, 1], null)]],
  ]);

  refuses(keyValue, [
    ["supports get, put, delete, append, cas", operation("write", [0, 1], 1)],
    ["the input of an append must be a string", operation("append", [0, 1], 1)],
    ["the input of a cas must be", operation("cas", [0, 1], 1)],
    ["the input of a put is missing", operation("put", [0, 1], undefined)],
    ["the output of a get is missing", { ...operation("get", [0, 1], null), output: undefined }],
  ]);
});

describe("set", () => {
  const add = (times: Times, element: unknown): Operation => operation("add", times, element);
  const remove = (times: Times, element: unknown): Operation => operation("remove", times, element);
  const contains = (times: Times, element: unknown, there: boolean): Operation => operation("contains", times, element, there);
  const read = (times: Times, elements: readonly unknown[]): Operation => operation("read", times, null, elements);

  checkCases(set, [
    ["initially empty", "linearizable", [read([0, 1], []), contains([2, 3], 1, false)]],
    [
      "added elements are present",
      "linearizable",
      [add([0, 1], 1), add([2, 3], [2]), read([4, 5], [[2], 1]), contains([6, 7], [2], true)],
    ],
    ["a read returns an element that was never added", "not", [add([0, 1], 1), read([2, 3], [1, 2])]],
    ["an element is lost", "not", [add([0, 1], 1), add([2, 3], 2), read([4, 5], [2])]],
    ["a read returns an element twice", "not", [add([0, 1], 1), add([2, 3], 1), read([4, 5], [1, 1])]],
    ["an element that is added twice is present once", "linearizable", [add([0, 1], 1), add([2, 3], 1), read([4, 5], [1])]],
    ["a removed element is absent", "linearizable", [add([0, 1], 1), remove([2, 3], 1), read([4, 5], []), remove([6, 7], 1)]],
    ["a removed element is still present", "not", [add([0, 1], 1), remove([2, 3], 1), contains([4, 5], 1, true)]],
    ["an add in progress is missed and then seen", "linearizable", [add([0, 9], 1), read([1, 2], []), contains([3, 4], 1, true)]],
    ["an add in progress is seen and then missed", "not", [add([0, 9], 1), contains([1, 2], 1, true), read([3, 4], [])]],
    [
      "two readers see two additions in different orders",
      "not",
      [add([0, 9], 1), add([0, 9], 2), read([1, 2], [1]), read([3, 4], [2])],
    ],
    [
      "two concurrent readers see two additions in different orders",
      "not",
      [add([0, 9], 1), add([0, 9], 2), read([1, 4], [1]), read([1, 4], [2])],
    ],
    ["an open addition is never seen", "linearizable", [add([0, null], 1), read([1, 2], []), read([8, 9], [])]],
    ["an open addition is seen late", "linearizable", [add([0, null], 1), read([1, 2], []), read([8, 9], [1])]],
    ["an open addition is seen and then lost", "not", [add([0, null], 1), read([1, 2], [1]), read([8, 9], [])]],
    ["an open addition is seen before it was invoked", "not", [add([5, null], 1), read([1, 2], [1])]],
    [
      "an open removal takes effect late",
      "linearizable",
      [add([0, 1], 1), remove([2, null], 1), read([3, 4], [1]), read([5, 6], [])],
    ],
    [
      "an element is missed only because it had been removed",
      "linearizable",
      [add([0, null], 1), read([1, 10], [1]), add([2, 3], 2), remove([3, 4], 1), read([5, 6], [2])],
    ],
    [
      "an open addition adds an element again long after it was first seen",
      "linearizable",
      [add([0, null], 1), add([1, 2], 1), read([3, 4], [1]), remove([5, 6], 1), read([7, 8], []), read([9, 10], [1])],
    ],
    [
      "an open removal takes effect twice",
      "not",
      [remove([0, null], 1), add([1, 2], 1), read([3, 4], []), add([5, 6], 1), read([7, 8], [])],
    ],
    ["a string is mistaken for a number", "not", [add([0, 1], 1), contains([2, 3], "1", true)]],
    [
      "more elements than fit into one character of the state",
      "linearizable",
      [
        ...Array.from({ length: 40 }, (_, at) => add([at, at], at)),
        remove([50, 51], 39),
        read(
          [52, 53],
          Array.from({ length: 39 }, (_, at) => at),
        ),
      ],
    ],
    [
      "one of many elements is missing",
      "not",
      [
        ...Array.from({ length: 40 }, (_, at) => add([at, at], at)),
        read(
          [52, 53],
          Array.from({ length: 39 }, (_, at) => at),
        ),
      ],
    ],
  ]);

  refuses(set, [
    ["supports add, remove, contains, read", operation("insert", [0, 1], 1)],
    ["the input of add is missing", operation("add", [0, 1], null)],
    ["the output of contains must be true or false", operation("contains", [0, 1], 1, 1)],
    ["the output of a read must be the list", operation("read", [0, 1], null, 1)],
  ]);
});

describe("queue", () => {
  const enqueue = (times: Times, value: unknown): Operation => operation("enqueue", times, value);
  const dequeue = (times: Times, value: unknown): Operation => operation("dequeue", times, null, value);

  checkCases(queue, [
    ["initially empty", "linearizable", [dequeue([0, 1], null)]],
    ["first in, first out", "linearizable", [enqueue([0, 1], 1), enqueue([2, 3], 2), dequeue([4, 5], 1), dequeue([6, 7], 2)]],
    ["last in, first out", "not", [enqueue([0, 1], 1), enqueue([2, 3], 2), dequeue([4, 5], 2), dequeue([6, 7], 1)]],
    [
      "concurrent enqueues are dequeued in either order",
      "linearizable",
      [enqueue([0, 3], 1), enqueue([0, 3], 2), dequeue([4, 5], 2), dequeue([6, 7], 1)],
    ],
    ["a value is dequeued twice", "not", [enqueue([0, 1], 1), dequeue([2, 5], 1), dequeue([3, 6], 1)]],
    [
      "a value is enqueued twice and dequeued twice",
      "linearizable",
      [enqueue([0, 1], 1), enqueue([0, 1], 1), dequeue([2, 5], 1), dequeue([3, 6], 1)],
    ],
    ["a dequeue returns a value that was never enqueued", "not", [enqueue([0, 1], 1), dequeue([2, 3], 2)]],
    ["a dequeue finds a non-empty queue empty", "not", [enqueue([0, 1], 1), dequeue([2, 3], null)]],
    [
      "one of two concurrent dequeues finds the queue empty",
      "linearizable",
      [enqueue([0, 1], 1), dequeue([2, 5], null), dequeue([3, 6], 1)],
    ],
    ["a value is dequeued before it is enqueued", "not", [dequeue([0, 1], 1), enqueue([2, 3], 1)]],
    ["a value is dequeued while it is enqueued", "linearizable", [dequeue([0, 2], 1), enqueue([2, 3], 1)]],
    [
      "a later value is dequeued while an earlier one remains",
      "not",
      [enqueue([0, 1], 1), enqueue([2, 3], 2), dequeue([4, 5], 2)],
    ],
    [
      "an open dequeue took the earlier value",
      "linearizable",
      [enqueue([0, 1], 1), enqueue([2, 3], 2), dequeue([3, null], null), dequeue([4, 5], 2)],
    ],
    [
      "an open dequeue was invoked too late to take the earlier value",
      "not",
      [enqueue([0, 1], 1), enqueue([2, 3], 2), dequeue([4, 5], 2), dequeue([6, null], null)],
    ],
    [
      "one open dequeue would have to take two values",
      "not",
      [enqueue([0, 1], 1), enqueue([2, 3], 2), dequeue([3, null], null), dequeue([4, 5], null)],
    ],
    [
      "an open enqueue is never seen",
      "linearizable",
      [enqueue([0, null], 1), enqueue([2, 3], 2), dequeue([4, 5], 2), dequeue([6, 7], null)],
    ],
    [
      "an open enqueue takes effect late",
      "linearizable",
      [enqueue([0, null], 1), enqueue([2, 3], 2), dequeue([4, 5], 2), dequeue([6, 7], 1)],
    ],
    ["an open enqueue takes effect twice", "not", [enqueue([0, null], 1), dequeue([4, 5], 1), dequeue([6, 7], 1)]],
    [
      "the dequeue order is possible for each pair of enqueues, but not for all three",
      "not",
      [
        enqueue([0, 5], 1),
        enqueue([4, 9], 2),
        enqueue([6, 12], 3),
        dequeue([13, 14], 3),
        dequeue([15, 16], 2),
        dequeue([17, 18], 1),
      ],
    ],
    [
      "values are compared by content",
      "linearizable",
      [enqueue([0, 1], { a: 1, b: "x\ny" }), dequeue([2, 3], { b: "x\ny", a: 1 })],
    ],
  ]);

  refuses(queue, [
    ["supports enqueue, dequeue", operation("push", [0, 1], 1)],
    ["the input of an enqueue must be a value", operation("enqueue", [0, 1], null)],
    ["the output of a dequeue is missing", { ...operation("dequeue", [0, 1], null), output: undefined }],
  ]);
});

describe("counter", () => {
  const add = (times: Times, amount: number): Operation => operation("add", times, amount);
  const increment = (times: Times, count: number | null = null): Operation => operation("increment", times, null, count);
  const read = (times: Times, count: number): Operation => operation("read", times, null, count);

  checkCases(counter, [
    ["the initial state is read", "linearizable", [read([0, 1], 0)]],
    ["additions are summed", "linearizable", [add([0, 1], 5), add([2, 3], -2), increment([4, 5]), read([6, 7], 4)]],
    ["an addition is lost", "not", [add([0, 1], 5), add([2, 3], 5), read([6, 7], 5)]],
    [
      "reads during an addition see the old and then the new count",
      "linearizable",
      [add([0, 9], 5), read([1, 2], 0), read([3, 4], 5)],
    ],
    ["reads during an addition see the new and then the old count", "not", [add([0, 9], 5), read([1, 2], 5), read([3, 4], 0)]],
    ["a read sees half of an addition", "not", [add([0, 9], 4), read([1, 2], 2)]],
    [
      "a read sees a subset of the concurrent additions",
      "linearizable",
      [add([0, 9], 1), add([0, 9], 2), add([0, 9], 4), read([1, 2], 5)],
    ],
    ["two increments return the same count", "not", [increment([0, 5], 1), increment([0, 5], 1)]],
    ["two increments return different counts", "linearizable", [increment([0, 5], 2), increment([0, 5], 1), read([6, 7], 2)]],
    ["increments return counts in the wrong order", "not", [increment([0, 1], 2), increment([2, 3], 1)]],
    [
      "an open addition takes effect late",
      "linearizable",
      [add([0, null], 5), read([1, 2], 0), read([3, 4], 5), read([5, 6], 5)],
    ],
    ["an open addition takes effect twice", "not", [add([0, null], 5), read([1, 2], 5), read([3, 4], 10)]],
    [
      "two of three open additions take effect",
      "linearizable",
      [add([0, null], 5), add([0, null], 5), increment([0, null]), read([3, 4], 10), read([5, 6], 11)],
    ],
    [
      "a read exceeds the sum of the open additions",
      "not",
      [add([0, null], 5), add([0, null], 5), increment([0, null]), read([3, 4], 12)],
    ],
    [
      "one open addition takes effect instead of two with the same sum",
      "linearizable",
      [add([0, null], 1), add([0, null], 2), add([0, null], 3), read([3, 4], 3), read([5, 6], 4)],
    ],
    ["an open addition was invoked too late to explain a read", "not", [add([0, null], 5), add([5, null], 5), read([3, 4], 10)]],
  ]);

  test("can start from another initial value", () => {
    expect(checkHistory([read([0, 1], 7)], counterModel({ initial: 7 })).verdict).toBe("linearizable");
    expect(() => counterModel({ initial: "7" })).toThrow("the initial value of a counter must be an integer");
  });

  refuses(counter, [
    ["supports add, increment, read", operation("inc", [0, 1], 1)],
    ["the input of an add must be an integer", operation("add", [0, 1], 1.5)],
    ["the output of a read must be an integer", operation("read", [0, 1], null, null)],
    ["the output of an increment must be an integer, or null", operation("increment", [0, 1], null, "1")],
  ]);
});

describe("mutex", () => {
  const acquire = (client: number, times: Times, output: unknown = null, owner: unknown = null): Operation => {
    return { ...operation("acquire", times, owner, output), process: client };
  };
  const release = (client: number, times: Times, output: unknown = null, owner: unknown = null): Operation => {
    return { ...operation("release", times, owner, output), process: client };
  };

  checkCases(mutex, [
    ["clients hold the mutex in turn", "linearizable", [acquire(0, [0, 1]), release(0, [2, 3]), acquire(1, [4, 5])]],
    ["two clients hold the mutex", "not", [acquire(0, [0, 1]), acquire(1, [2, 3])]],
    ["an acquire overlaps the release", "linearizable", [acquire(0, [0, 1]), acquire(1, [2, 5]), release(0, [3, 6])]],
    ["an acquire completes before the release", "not", [acquire(0, [0, 1]), acquire(1, [2, 3]), release(0, [4, 6])]],
    ["another client releases the mutex", "not", [acquire(0, [0, 1]), release(1, [2, 3])]],
    [
      "another process of the same owner releases the mutex",
      "linearizable",
      [acquire(0, [0, 1], null, "x"), release(1, [2, 3], null, "x")],
    ],
    ["the mutex is released twice", "not", [acquire(0, [0, 1]), release(0, [2, 3]), release(0, [4, 5])]],
    ["one client acquires the mutex twice", "not", [acquire(0, [0, 1]), acquire(0, [2, 3])]],
    [
      "an acquire fails while another client holds the mutex",
      "linearizable",
      [acquire(0, [0, 1]), acquire(1, [2, 3], false), release(0, [4, 5])],
    ],
    ["an acquire fails while the mutex is free", "not", [acquire(0, [0, 1]), release(0, [2, 3]), acquire(1, [4, 5], false)]],
    ["a release by a non-holder fails", "linearizable", [acquire(0, [0, 1]), release(1, [2, 3], false)]],
    ["a release by the holder fails", "not", [acquire(0, [0, 1]), release(0, [2, 3], false)]],
    ["an open acquire did not happen", "linearizable", [acquire(0, [0, null]), acquire(1, [2, 3])]],
    ["an open acquire explains why another acquire fails", "linearizable", [acquire(0, [0, null]), acquire(1, [2, 3], false)]],
    [
      "an open acquire blocks one acquire but not a later one",
      "not",
      [acquire(0, [0, null]), acquire(1, [2, 3], false), acquire(1, [4, 5])],
    ],
    [
      "an open acquire must have happened, because it was released",
      "linearizable",
      [acquire(0, [0, null]), release(0, [2, 3]), acquire(1, [4, 5])],
    ],
    [
      "another client's earlier open acquire did not happen",
      "linearizable",
      [acquire(0, [0, null]), release(0, [9, null]), acquire(1, [1, null]), release(1, [2, 3])],
    ],
    ["an open release happened", "linearizable", [acquire(0, [0, 1]), release(0, [2, null]), acquire(1, [4, 5])]],
    [
      "an open release takes effect twice",
      "not",
      [acquire(0, [0, 1]), release(0, [2, null]), acquire(1, [4, 5]), acquire(2, [6, 7])],
    ],
  ]);

  refuses(mutex, [
    ["supports acquire, release", operation("lock", [0, 1], null)],
    ["identifies the owner", operation("release", [0, 1], [1])],
  ]);
});

describe("multi-register", () => {
  type Part = readonly [string, unknown, unknown?];
  const txn = (times: Times, ...parts: readonly Part[]): Operation => {
    const input = parts.map(([f, key, value = null]) => [f, key, f === "r" ? null : value]);
    return operation("txn", times, input, times[1] === null ? null : parts.map(([f, key, value = null]) => [f, key, value]));
  };

  checkCases(multiRegister, [
    ["the initial state is read", "linearizable", [txn([0, 1], ["r", "x"], ["r", "y"])]],
    [
      "a transaction's writes are read together",
      "linearizable",
      [txn([0, 1], ["w", "x", 1], ["w", "y", 1]), txn([2, 3], ["r", "y", 1], ["r", "x", 1])],
    ],
    [
      "a read sees half of a transaction",
      "not",
      [txn([0, 9], ["w", "x", 1], ["w", "y", 1]), txn([2, 3], ["r", "x", 1], ["r", "y"])],
    ],
    [
      "write skew",
      "not",
      [
        txn([0, 1], ["w", "x", 0], ["w", "y", 0]),
        txn([2, 5], ["r", "x", 0], ["w", "y", 1]),
        txn([2, 5], ["r", "y", 0], ["w", "x", 1]),
      ],
    ],
    [
      "a long fork: two readers see two writes in different orders",
      "not",
      [
        txn([0, 9], ["w", "x", 1]),
        txn([0, 9], ["w", "y", 1]),
        txn([1, 2], ["r", "x", 1], ["r", "y"]),
        txn([1, 2], ["r", "x"], ["r", "y", 1]),
      ],
    ],
    [
      "a transaction reads its own writes",
      "linearizable",
      [txn([0, 1], ["r", "x"], ["w", "x", 1], ["r", "x", 1], ["w", "x", 2])],
    ],
    ["a transaction misses its own write", "not", [txn([0, 1], ["w", "x", 1], ["r", "x"])]],
    [
      "a read sees a transaction's intermediate write",
      "not",
      [txn([0, 5], ["w", "x", 1], ["w", "x", 2]), txn([1, 2], ["r", "x", 1])],
    ],
    [
      "an open transaction is seen as a whole",
      "linearizable",
      [txn([0, null], ["w", "x", 1], ["w", "y", 1]), txn([2, 3], ["r", "x", 1], ["r", "y", 1])],
    ],
    [
      "half of an open transaction is seen",
      "not",
      [txn([0, null], ["w", "x", 1], ["w", "y", 1]), txn([2, 3], ["r", "x", 1]), txn([4, 5], ["r", "y"])],
    ],
    ["an open transaction is never seen", "linearizable", [txn([0, null], ["w", "x", 1]), txn([4, 5], ["r", "x"])]],
    [
      "an open transaction's writes are partly overwritten",
      "linearizable",
      [txn([0, null], ["w", "x", 1], ["w", "y", 1]), txn([2, 3], ["w", "x", 2]), txn([4, 5], ["r", "x", 2], ["r", "y", 1])],
    ],
    ["keys are compared by content", "not", [txn([0, 1], ["w", 1, "a"]), txn([2, 3], ["r", "1", "a"])]],
    [
      "micro-operations may use their long names",
      "linearizable",
      [
        operation(
          "txn",
          [0, 1],
          [
            ["write", "x", 1],
            ["read", "x", null],
          ],
          [
            ["write", "x", 1],
            ["read", "x", 1],
          ],
        ),
      ],
    ],
    [
      "a transaction has no output",
      "linearizable",
      [
        operation(
          "txn",
          [0, 1],
          [
            ["r", "x", null],
            ["w", "x", 1],
          ],
          null,
        ),
        txn([2, 3], ["r", "x", 1]),
      ],
    ],
  ]);

  test("accepts reads and writes as lists, as in Jepsen's older tests", () => {
    const write = operation("write", [0, 1], [["write", "x", 1]], [["write", "x", 1]]);
    const read = (value: unknown) => operation("read", [2, 3], [["read", "x", null]], [["read", "x", value]]);
    expect(checkHistory([write, read(1)], multiRegister).verdict).toBe("linearizable");
    expect(checkHistory([write, read(2)], multiRegister).verdict).toBe("not");
  });

  test.each<readonly [unknown, unknown, unknown, string]>([
    [0, 0, 0, "linearizable"],
    [0, null, 0, "not"],
    [{ x: 5, 7: 6 }, 5, 6, "linearizable"],
    [{ x: 5 }, 5, null, "linearizable"],
    [{ x: 5 }, null, null, "not"],
  ])("with the initial value %j, %j and %j are %s", (initial, x, seven, verdict) => {
    const model = modelByName("multi-register", { initial });
    const read = (key: unknown, value: unknown, times: Times) => operation("txn", times, [["r", key, null]], [["r", key, value]]);
    const history = [
      read("x", x, [0, 1]),
      read(7, seven, [0, 1]),
      // Writing null does not restore the initial value.
      operation("txn", [2, 3], [["w", "x", null]], null),
      read("x", null, [4, 5]),
    ];
    expect(checkHistory(history, model).verdict).toBe(verdict);
  });

  refuses(multiRegister, [
    ["supports txn, read, write", operation("get", [0, 1], "x")],
    ["the input of a txn must be a list", operation("txn", [0, 1], 5)],
    ['but it contains ["append","x",1]', operation("txn", [0, 1], [["append", "x", 1]])],
    ['but it contains ["w","x"]', operation("txn", [0, 1], [["w", "x"]])],
    ["the output of a txn must be a list", operation("txn", [0, 1], [], 5)],
    ["the output of a txn must list the same", operation("txn", [0, 1], [["r", "x", null]], [["r", "y", 1]])],
  ]);
});

describe("models by name", () => {
  test.each(MODEL_NAMES)("%s", (name) => {
    const model = modelByName(name);
    expect(model.name).toBe(name);
    expect(checkHistory([], model)).toMatchObject({ verdict: "linearizable", model: name });
    expect(() => checkHistory([operation("no such thing", [0, 1], null)], model)).toThrow(`the model ${name} supports`);
  });

  test("an unknown model and an unsupported initial value are rejected", () => {
    expect(() => modelByName("stack")).toThrow('there is no model "stack"; the models are register, cas-register');
    expect(() => modelByName("queue", { initial: 1 })).toThrow("a queue always starts empty");
    expect(modelByName("key-value", { initial: "" }).init(null)).toEqual({ value: "" });
  });
});
