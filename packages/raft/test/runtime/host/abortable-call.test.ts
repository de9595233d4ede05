/** The two primitives that a host's calls are written on. */
import { describe, expect, test, vi } from "vitest";
import type { RaftError } from "../../../src/runtime/api/errors.js";
import { notExecuted, unknownOutcome } from "../../../src/runtime/group/outcomes.js";
import { hostsOf } from "../../../src/runtime/host/common/host-view.js";
import { memberName } from "../../../src/runtime/member-id.js";
import {
  type AbortableCall,
  type Limit,
  type Listeners,
  notify,
  startCall,
} from "../../../src/runtime/process/abortable-call.js";
import { perform, type Task } from "../../../src/runtime/task.js";
import { RecoveryWorld } from "./recovery-world.js";

/** Starts a call on host a. `ends` lists its errors' messages, or its results. */
function begin(world: RecoveryWorld, body: (call: AbortableCall) => Task<unknown>, limit: Limit = {}) {
  const ends: unknown[] = [];
  const explain = (cause: "aborted" | "timeout"): RaftError => notExecuted(cause, cause);
  const giveUp = startCall(world.at("a").host.root, { explain, ...limit }, body, (error, result) =>
    ends.push(error?.message ?? result),
  );
  return { ends, abort: () => giveUp("aborted") };
}

const inMs = (world: RecoveryWorld, ms: number): number => world.at("a").clock.now() + ms * 1000;

describe("an abortable call", () => {
  test.each(["aborted", "timeout"])("gives up its wait, cleans up and settles once: %s", (cause) => {
    const world = new RecoveryWorld("a");
    const log: string[] = [];
    let finishLate = (): void => undefined;
    const body = function* (call: AbortableCall): Task<void> {
      try {
        yield* call.wait((done) => {
          finishLate = () => done(null);
          return () => log.push("given up");
        });
      } finally {
        log.push("cleaned up");
      }
    };
    const { ends, abort } = begin(world, body, { expiresAt: inMs(world, 50) });
    if (cause === "aborted") abort();
    world.run(100);
    finishLate();
    abort();
    expect([ends, log]).toEqual([[cause], ["given up", "cleaned up"]]);
  });

  test("lets a request report the outcome of an abort", () => {
    const { ends, abort } = begin(new RecoveryWorld("a"), (call) =>
      call.request((done) => () => done(unknownOutcome("aborted", "it may still be executed"))),
    );
    abort();
    expect(ends).toEqual(["it may still be executed"]);
  });

  test("finishes a disk operation after an abort, and starts no further step", () => {
    let finishWrite = (): void => undefined;
    const next = vi.fn<() => void>();
    const { ends, abort } = begin(new RecoveryWorld("a"), function* (call) {
      yield* perform((done) => {
        finishWrite = () => done(null);
      });
      yield* call.request(next);
    });
    abort();
    expect(ends).toEqual([]);
    finishWrite();
    expect([ends, next.mock.calls]).toEqual([["aborted"], []]);
  });

  test("catches the error of a step that throws while it starts", () => {
    const { ends } = begin(new RecoveryWorld("a"), (call) =>
      call.wait(() => {
        throw notExecuted("failed", "thrown");
      }),
    );
    expect(ends).toEqual(["thrown"]);
  });

  test("leaves a detached part running", () => {
    const world = new RecoveryWorld("a");
    let pauses = 0;
    const { ends, abort } = begin(world, (call) =>
      call.detached(function* (own) {
        for (; pauses < 3; pauses += 1) yield* own.pause({ duration: 1000 });
      }),
    );
    abort();
    world.run(10);
    expect([ends, pauses]).toEqual([["aborted"], 3]);
  });

  test("does not end its next pause with the notification that has ended the previous one", () => {
    const endsEarly: Listeners = new Set();
    let pauses = 0;
    const { abort } = begin(new RecoveryWorld("a"), function* (call) {
      for (; pauses < 3; pauses += 1) yield* call.pause({ endsEarly });
    });
    notify(endsEarly);
    abort();
    expect([pauses, endsEarly.size]).toEqual([1, 0]);
  });
});

describe("a request to all hosts", () => {
  test("reaches the caller's own host, is repeated after a loss, and gives up on a silent host", () => {
    const world = new RecoveryWorld("abc");
    world.fill("a", "g", 1);
    const { root, exchange } = world.at("a").host;
    vi.spyOn(world.at("b").host.exchange, "received").mockReturnValueOnce();
    const toSilent = vi.spyOn(world.at("c").host.exchange, "received").mockReturnValue();
    const states: Record<string, string> = {};
    const missing = () => hostsOf(root).filter((id) => !(memberName(id) in states));
    const { ends } = begin(world, function* (call) {
      yield* exchange.ask(
        call,
        { kind: "groupsRequest" },
        {
          hosts: missing,
          onResponse: (_, from) => Object.assign(states, { [memberName(from)]: "responded" }),
          silence: { rounds: 3, onSilent: (id) => Object.assign(states, { [memberName(id)]: "silent" }) },
          isComplete: () => missing().length === 0,
        },
      );
      return states;
    });
    expect(states).toEqual({ a: "responded" });
    world.until("the request has ended", () => ends.length > 0);
    expect(ends).toEqual([{ a: "responded", b: "responded", c: "silent" }]);
    const requests = toSilent.mock.calls.flatMap(([, note]) => (note.kind === "groupsRequest" ? note.requestId : []));
    expect([requests.length, new Set(requests).size]).toEqual([3, 1]);
  });
});
