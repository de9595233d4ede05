/** Session commands that arrive late or out of order are each executed once, and their results are kept. */
import { expect, test } from "vitest";
import { MachineRunner } from "../../../../src/runtime/group/machine/machine-runner.js";
import { EchoMachine, replyText, sessionEntry, throughSnapshot } from "./table-script.js";

const LIMITS = { expireAfter: 1_000_000, maxSessions: 4, maxRequests: 8, maxResultBytes: 1000 };

/** A session whose client waits for all of its commands, which reach the log in this order. */
function replay(sequences: readonly number[]): { readonly executed: readonly string[]; readonly replies: readonly string[] } {
  const host = new MachineRunner(new EchoMachine());
  const replies: string[] = [];
  const apply = (entry: ReturnType<typeof sessionEntry>): void => {
    host.apply([entry], (_index, _term, _result, reply) => {
      replies.push(reply === undefined ? "none" : replyText(reply));
    });
  };
  apply(sessionEntry(1, 1, 0, { kind: "open", ...LIMITS }));
  for (const [index, sequence] of sequences.entries()) {
    const command = Uint8Array.of(96 + sequence);
    apply(sessionEntry(2 + index, 1, 0, { kind: "command", session: 1, sequence, lowestWaiting: 1, command }));
  }
  return { executed: host.machine.executed, replies: replies.slice(1) };
}

test("a command that arrives after later ones is executed, and gets its own result", () => {
  expect(replay([2, 3, 1])).toEqual({
    executed: ["b", "c", "a"],
    replies: ['"b#1" of index 2/1', '"c#2" of index 3/1', '"a#3" of index 4/1'],
  });
});

test("in any order, each command is executed once and keeps its first result", () => {
  expect(replay([3, 1, 3, 2, 1, 2, 4])).toEqual({
    executed: ["c", "a", "b", "d"],
    replies: [
      '"c#1" of index 2/1',
      '"a#2" of index 3/1',
      '"c#1" of index 2/1',
      '"b#3" of index 5/1',
      '"a#2" of index 3/1',
      '"b#3" of index 5/1',
      '"d#4" of index 8/1',
    ],
  });
});

/**
 * The results of these commands of session 1. Each has the leader's timestamp, its sequence number, and the client's lowest
 * pending sequence number.
 */
function repliesTo(commands: readonly (readonly [ledFor: number, sequence: number, lowestWaiting: number])[]): readonly string[] {
  const host = new MachineRunner(new EchoMachine());
  const replies: string[] = [];
  const open = sessionEntry(1, 1, 0, { kind: "open", ...LIMITS });
  const entries = commands.map(([ledFor, sequence, lowestWaiting], index) =>
    sessionEntry(2 + index, 1, ledFor, {
      kind: "command",
      session: 1,
      sequence,
      lowestWaiting,
      command: Uint8Array.of(96 + sequence),
    }),
  );
  for (const entry of [open, ...entries])
    host.apply([entry], (_index, _term, _result, reply) => {
      replies.push(reply === undefined ? "none" : replyText(reply));
    });
  return replies.slice(1);
}

test("the result at the lowest pending sequence number is kept, and earlier results are discarded", () => {
  const replies = repliesTo([
    [0, 1, 1],
    [0, 2, 1],
    [0, 3, 2],
    [0, 2, 2],
  ]);
  expect(replies[3]).toBe(replies[1]);
});

test("cluster time never goes back, so an earlier timestamp does not shorten a session", () => {
  const replies = repliesTo([
    [900_000, 1, 1],
    [100_000, 2, 1],
    [1_500_000, 3, 1],
  ]);
  expect(replies[2]).toBe('"c#3" of index 4/1');
});

test("an installed snapshot includes the sessions, so a completed command is not executed again", () => {
  const command = { kind: "command", session: 1, sequence: 1, lowestWaiting: 1, command: Uint8Array.of(97) } as const;
  const first = new MachineRunner(new EchoMachine());
  first.apply([sessionEntry(1, 1, 0, { kind: "open", ...LIMITS }), sessionEntry(2, 1, 0, command)], () => undefined);
  const { host: sent } = throughSnapshot(first);
  const behind = new MachineRunner(new EchoMachine());
  behind.replace(sent.machine, sent.sessions);
  let answer = "none";
  behind.apply([sessionEntry(3, 1, 0, command)], (_index, _term, _result, reply) => {
    if (reply !== undefined) answer = replyText(reply);
  });
  expect([answer, behind.machine.executed]).toEqual(['"a#1" of index 2/1', ["a"]]);
});
