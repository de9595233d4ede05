/** Which node a leader admits as a member that was added by name before it had ever connected. */

import { expect, test } from "vitest";
import { type Configuration, encodeConfiguration, type MembershipChange, type Raft } from "../../src/core/index.js";
import { MembershipWork, placeholderId } from "../../src/runtime/group/membership/membership.js";
import { Timers } from "../../src/runtime/timers.js";
import { PROTOCOL_VERSION } from "../../src/runtime/wire/handshake.js";
import { becomeLeader, settle, startCore } from "../core/one-core.js";
import { StillClock } from "./log/log-harness.js";

const HELLO = { clusterId: new Uint8Array(16), name: "c", boot: 1, founders: [], version: PROTOCOL_VERSION };
const record = (id: string, name: string) => ({ id, name, address: `${name}:7000` });
const membersChange = (part: Partial<Extract<MembershipChange, { kind: "members" }>>): MembershipChange => ({
  kind: "members",
  add: [],
  addLearners: [],
  promote: [],
  demote: [],
  remove: [],
  ...part,
});

/** A sole voter that leads, with the learner c at incarnation 1. */
function alone(connected: () => string) {
  const configuration: Configuration = {
    voters: ["a"],
    votersOutgoing: [],
    learners: ["c#0000000000000001"],
    members: [record("a", "a"), record("c#0000000000000001", "c")],
    leases: false,
    staged: null,
  };
  const raft: Raft = startCore({
    hardState: { currentTerm: 1, votedFor: "a", commitIndex: 0 },
    entries: [{ index: 1, term: 1, type: "configuration", data: encodeConfiguration(configuration) }],
  });
  becomeLeader(raft);
  settle(raft);
  const warnings: string[] = [];
  const work = new MembershipWork({
    group: {
      objectionTo: () => null,
      number: 0,
      obstacle: null,
      beforeChange: (_change, done) => done(),
      obstacleToChange: null,
      timers: new Timers(new StillClock()),
      leader: () => null,
      mayReturn: false,
      warning: (message) => warnings.push(message),
    },
    raft,
    growth: { refuses: () => false, announceForce() {} },
    electionMicros: 1_000_000,
    driver: { leadership: "a in 2", newRequestId: () => 1, feed: (input) => input(raft, 0) },
    peers: {
      helloOf: () => null,
      connectedAs: (name) => (name === "c" ? connected() : null),
      handshakeAt: () => ({ ...HELLO, incarnation: BigInt(connected().slice(2)) }),
      reaches: (id) => id === connected(),
    },
    moved: () => [],
  });
  const change = (wanted: MembershipChange): void => {
    expect(raft.changeMembership(0, wanted, null)).toHaveProperty("index");
    settle(raft);
    work.consider();
    settle(raft);
  };
  const learners = () => raft.configuration.learners;
  return { raft, work, warnings, change, learners };
}

test("a removed member cannot rejoin as new based on what it reported before it first joined", () => {
  let at: string = "c#0000000000000001";
  const { work, warnings, change, learners, raft } = alone(() => at);
  work.recordPastMembership(at, false);
  work.consider();
  change(membersChange({ remove: [at] }));
  change(membersChange({ addLearners: [record(placeholderId("c"), "c")] }));
  expect(learners()).toEqual([placeholderId("c")]);

  work.recordPastMembership(at, true);
  settle(raft);
  expect(learners()).toEqual([placeholderId("c")]);
  expect(warnings).toEqual([
    "c at c:7000 cannot join: its directory holds the log of a former member; move the directory aside, and restart the node with the join option",
  ]);

  at = "c#0000000000000002";
  work.recordPastMembership(at, false);
  settle(raft);
  expect(learners()).toEqual([at]);
});
