/**
 * Passes each option of a machine the values that users commonly pass. The compiler checks the table against the options' types.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "@quorate/test-support";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import {
  type ChangeOptions,
  defineMachine,
  type EventHandling,
  type HandleOptions,
  type MachineOptions,
  type OpenSessionOptions,
  openRaftNode,
  type PageOptions,
  type RaftNode,
} from "../../src/index.js";
import { MACHINE_OPTIONS } from "../../src/runtime/api/machine-options.js";
import { NODE_CALL_OPTIONS } from "../../src/runtime/api/node-call-options.js";

type Definition = MachineOptions<object, object>;
/** These are not plain values, or depend on `version`. */
type CheckedOnTheirOwn =
  | "heldInitial"
  | "initial"
  | "commands"
  | "queries"
  | "codec"
  | "migrations"
  | "events"
  | "limits"
  | "version"
  | "holdAtVersion";
type Rules<Options> = Record<keyof NonNullable<Options>, unknown>;

const TABLE: {
  defineMachine: Rules<Omit<Definition, CheckedOnTheirOwn>>;
  limits: Rules<Definition["limits"]>;
  page: Rules<PageOptions>;
  handle: Rules<HandleOptions>;
  close: Rules<Parameters<EventHandling["close"]>[0]>;
} = MACHINE_OPTIONS;

const define = (options: object = {}) =>
  defineMachine({ version: 1, initial: { count: 0 }, commands: { add: (state, by: number) => (state.count += by) }, ...options });
const counter = define();

async function open() {
  const directory = mkdtempSync(join(tmpdir(), "quorate-options-"));
  const node = await openRaftNode({ id: "a", cluster: `a=127.0.0.1:${await freePort()}`, directory, stateMachine: counter });
  onTestFinished(() => node.close().then(() => rmSync(directory, { recursive: true })));
  await node.propose(counter.prepare("add", 0).command);
  return node;
}

function spyOnWarnings() {
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  return warn;
}

const CALLS: Record<keyof typeof TABLE, (node: Awaited<ReturnType<typeof open>>, options: object) => Promise<unknown>> = {
  defineMachine: async (_, options) => define(options),
  limits: async (_, limits) => define({ limits }),
  page: (node, options) => counter.admin(node).timers(options),
  handle: async (node, options) => counter.handle(node, {}, options).close(),
  async close(node, options) {
    await using handling = counter.handle(node, {});
    await handling.close(options);
  },
};

describe.each(Object.keys(TABLE) as (keyof typeof TABLE)[])("%s", (call) => {
  test.each(Object.entries(MACHINE_OPTIONS[call]))(
    "%s converts an unambiguous value, and reports any other",
    async (option, rule) => {
      const [node, warn] = [await open(), spyOnWarnings()];
      const attempt = (value: unknown): Promise<unknown> => CALLS[call](node, { [option]: value });
      for (const meant of [500, false].filter(rule.accepts)) await attempt(String(meant));
      expect(warn).not.toHaveBeenCalled();
      const message = new RegExp(`${option} is .+: it must be ${rule.values}$`);
      for (const value of ["5s", "", Number.NaN, -1, 1.5, {}, Symbol("x")]) {
        warn.mockClear();
        if (rule.fallback?.(value)) {
          await attempt(value);
          expect(warn.mock.calls).toEqual([[expect.stringMatching(message), "QuorateWarning"]]);
        } else await expect(attempt(value)).rejects.toThrow(message);
      }
    },
  );
});

test("a client and an admin take numbers as strings", async () => {
  const node = await open();
  const options = { timeoutMs: "5000", onlyInTerm: String(node.status().currentTerm) } as never;
  await counter.client(node, options).add(1);
  await counter.client(node, { session: await node.openSession(options), timeoutMs: "5000" as never }).add(1);
  expect(await counter.client(node, options).read(({ count }) => count)).toBe(2);
  expect(await counter.admin(node, options).repair(({ count }) => count)).toBe(2);
  await expect(counter.client(node, { timeoutMs: "5s" as never }).add(1)).rejects.toThrow(
    'timeoutMs is "5s": it must be a number',
  );
});

test("a string converts holdAtVersion, but never makes a machine versioned", async () => {
  const [node, warn] = [await open(), spyOnWarnings()];
  define({ version: 2, holdAtVersion: "1" });
  expect(() => define({ version: "1" }).admin(node)).toThrow("admin needs a versioned machine");
  expect(warn.mock.calls).toEqual([[expect.stringContaining('ignores version ("1")'), "QuorateWarning"]]);
});

NODE_CALL_OPTIONS satisfies {
  openSession: Rules<Omit<OpenSessionOptions, "signal" | "resume">>;
  resume: Rules<OpenSessionOptions["resume"]>;
  change: Rules<ChangeOptions & { learner: boolean }>;
  close: Rules<Parameters<RaftNode["close"]>[0]>;
};

test("a node's own calls take numbers and switches as strings", async () => {
  const node = await open();
  const { id, expireAfterMs } = await node.openSession({ expireAfterMs: "7000", keepAlive: "false" } as never);
  expect(expireAfterMs).toBe(7000);
  const resumed = await node.openSession({ resume: { id: String(id), nextSequence: "3" } } as never);
  expect([resumed.id, resumed.nextSequence]).toEqual([id, 3]);
  expect(await node.read(() => "read", { consistency: { atLeast: String(id) } } as never)).toBe("read");
  await expect(node.membership.wait({ expectedIndex: "last" } as never)).rejects.toThrow('expectedIndex is "last": it must be');
  const inheriting = { __proto__: { signal: AbortSignal.abort() }, timeoutMs: "5000" } as never;
  await expect(node.membership.wait(inheriting)).rejects.toMatchObject({ code: "aborted" });
  await expect(node.openSession(inheriting)).rejects.toMatchObject({ code: "aborted" });

  const member = { name: "b", address: `127.0.0.1:${await freePort()}`, incarnation: "0123456789abcdef" };
  await node.membership.add(member, { learner: "true", waitFor: "committed" } as never);
  expect(node.status().members).toMatchObject([{ voter: true }, { name: "b", voter: false }]);
});

test("a node's own calls warn about an invalid value that earlier releases accepted", async () => {
  const node = await open();
  const events = node.events();
  await node.membership.wait({ waitFor: "commit" } as never);
  await node.close({ handOver: "no" } as never);
  const warnings: string[] = [];
  for await (const event of events) if (event.type === "warning") warnings.push(event.message);
  expect(warnings).toEqual([
    'change: waitFor is "commit", so it is ignored: it must be "done" or "committed"',
    'close: handOver is "no", so true is used: it must be true or false',
  ]);
});
