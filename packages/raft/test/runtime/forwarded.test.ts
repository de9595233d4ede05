/** The leader's responses to forwarded commands, and how the follower reports them to its callers. */
import { expect, test } from "vitest";
import type { RaftError } from "../../src/runtime/api/errors.js";
import { submitProposal, submitTransfer } from "../../src/runtime/group/requests.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { NodeHarness } from "./node-harness.js";
import { VirtualNodes } from "./virtual-nodes.js";

function submitAll(nodes: VirtualNodes, at: string, sizes: readonly number[]): readonly string[] {
  const reported = sizes.map(() => "waits");
  for (const [index, size] of sizes.entries())
    submitProposal(nodes.node(at).host, new Uint8Array(size), 5000, (error) => {
      reported[index] = error === null ? "done" : `${error.code}, ${error.outcome}, ${error.retry}`;
    });
  return reported;
}

test("a forwarded command that is too large for the leader does not fail the others in its request", () => {
  // The limit is being raised, node by node; the leader comes last.
  const nodes = new VirtualNodes(["a", "b", "c"], {}, (name) => ({ maxEntryBytes: name === "a" ? 100 : 1000 }));
  expect(nodes.lead()).toBe("a");
  const reported = submitAll(nodes, "b", [10, 500, 100, 101, 0, 500, 20]);
  nodes.run(300);
  const refused = "tooLarge, not-executed, never";
  expect(reported).toEqual(["done", refused, "done", refused, "done", refused, "done"]);
});

test("a command that is bound to a term is appended only in that term, and is rejected otherwise", () => {
  const nodes = new VirtualNodes(["a", "b", "c"], {});
  const leader = nodes.lead();
  const follower = leader === "a" ? "b" : "a";
  const { currentTerm } = nodes.node(leader).host.status();
  const reported: string[] = [];
  const submit = (at: string, onlyInTerm: number): void => {
    const index = reported.push("waits") - 1;
    const note = (error: RaftError | null): void => {
      reported[index] = error === null ? "done" : `${error.code}, ${error.outcome}`;
    };
    submitProposal(nodes.node(at).host, Uint8Array.of(1), 5000, note, "", onlyInTerm);
  };
  const refused = "notLeader, not-executed";
  submit(leader, currentTerm);
  submit(leader, currentTerm + 1);
  submit(follower, currentTerm);
  nodes.run(300);
  expect(reported.splice(0)).toEqual(["done", refused, refused]);
  // Commands without `onlyInTerm` wait for the next leader.
  submitTransfer(nodes.node(leader).host, follower, 5000, () => undefined);
  submit(leader, currentTerm);
  submit(leader, 0);
  nodes.run(1000);
  expect([nodes.leader, reported]).toEqual([follower, [refused, "done"]]);
});

test("a follower limits forwarded commands to its window, and resumes after a refusal or a lost response", () => {
  const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  harness.found();
  const heartbeat = { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false } as const;
  harness.hears("b", heartbeat);
  harness.said("ProposeRequest");
  for (let value = 1; value <= 40; value += 1) harness.propose(value, [], undefined, 64 * 1024);
  harness.clock.run();
  const requests = (): number[] =>
    harness.said("ProposeRequest").map((message) => (message.type === "ProposeRequest" ? message.requestId : 0));
  const first = requests();
  expect(first.length).toBe(4);
  const answer = { type: "ProposeResponse", term: 1, entryTerm: 0, firstIndex: 0, refusal: "overloaded" } as const;
  for (const requestId of first.slice(0, 3)) harness.hears("b", { ...answer, requestId });
  expect(requests().length).toBe(3);
  // The remaining responses are lost, but heartbeats continue.
  for (let beat = 0; beat < 21; beat += 1) {
    harness.clock.advance(100);
    harness.hears("b", heartbeat);
  }
  expect(requests().length).toBe(4);
  harness.close();
});
