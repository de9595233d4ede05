/**
 * Member identity. A member is a name and an incarnation of its data directory, so bootstrap, the protocol and the network all
 * treat a node that lost its disk as a different member (dissertation section 3.8; rule: a removed member returns as a new one).
 */

import { describe, expect, test } from "vitest";
import type { Heartbeat } from "../../src/core/index.js";
import { checkNodeOptions } from "../../src/runtime/api/options.js";
import { MessageSender } from "../../src/runtime/group/peers/message-sender.js";
import { memberId, memberName } from "../../src/runtime/member-id.js";
import type { PeerHello, Transport } from "../../src/runtime/ports.js";
import { Peers } from "../../src/runtime/process/peers.js";
import { bootstrapConfiguration, StaticBootstrap } from "../../src/runtime/process/static-bootstrap.js";
import { PROTOCOL_VERSION } from "../../src/runtime/wire/handshake.js";
import { STOPPED_CLOCK } from "../sim/crash-points/run-sync.js";
import { Tally } from "./virtual-nodes.js";

const INITIAL_MEMBERS = ["a", "b", "c"].map((name) => ({ name, address: `${name}:1` }));

test("the same name with a different data directory is a different member", () => {
  expect(memberId("a", 1n)).not.toBe(memberId("a", 2n));
  expect(memberId("a", 1n)).not.toBe(memberId("b", 1n));
  for (const name of ["a", "a#b", "#", "a#0123456789abcdef"]) expect(memberName(memberId(name, 2n ** 64n - 1n))).toBe(name);
});

describe("bootstrap", () => {
  const records = [
    { name: "a", incarnation: 1n },
    { name: "b", incarnation: 2n },
    { name: "c", incarnation: 3n },
  ];

  test("the first incarnation of a name is recorded, and any other is rejected permanently", () => {
    const bootstrap = new StaticBootstrap(INITIAL_MEMBERS, { name: "a", incarnation: 1n }, []);
    expect(bootstrap.handleHello("b", 2n)).toBe("record");
    bootstrap.recorded("b", 2n);
    expect(bootstrap.handleHello("b", 2n)).toBe("nothing");
    expect(bootstrap.handleHello("b", 9n)).toEqual({ refused: expect.stringContaining("another data directory") });
    expect(bootstrap.handleHello("stranger", 5n)).toBe("nothing");
    const restarted = new StaticBootstrap(INITIAL_MEMBERS, { name: "a", incarnation: 1n }, bootstrap.records);
    expect(restarted.handleHello("b", 9n)).toEqual({ refused: expect.stringContaining("another data directory") });
  });

  test("an initial member that lost its disk is rejected by the others, and each reports it once", () => {
    const [old, other] = [
      new StaticBootstrap(INITIAL_MEMBERS, { name: "b", incarnation: 2n }, records),
      { name: "a", incarnation: 9n },
    ];
    expect(old.handleHello("a", 9n)).toEqual({ refused: expect.stringContaining("another data directory") });
    expect(old.handleHello("a", 9n)).toBe("nothing");
    const wiped = new StaticBootstrap(INITIAL_MEMBERS, other, []);
    expect(wiped.noticed("b", { records: records.slice(1), founded: false })).toBeNull();
    expect(wiped.noticed("b", { records, founded: true })).toMatch(/^b has recorded this node with another data directory/);
    expect(wiped.noticed("c", { records, founded: true })).toBeNull();
  });

  test("no member participates until all have reported identical records", () => {
    const bootstrap = new StaticBootstrap(INITIAL_MEMBERS, { name: "a", incarnation: 1n }, []);
    bootstrap.recorded("b", 2n);
    bootstrap.recorded("c", 3n);
    expect(bootstrap.isComplete).toBe(false);
    bootstrap.noticed("b", { records, founded: false });
    expect(bootstrap.isComplete).toBe(false);
    // c has seen another incarnation of b. Two initial configurations would form two clusters.
    bootstrap.noticed("c", {
      records: records.map((each) => (each.name === "b" ? { ...each, incarnation: 9n } : each)),
      founded: false,
    });
    expect(bootstrap.isComplete).toBe(false);
    bootstrap.noticed("c", { records: records.slice(0, 2), founded: false });
    expect(bootstrap.isComplete).toBe(false);
    // A non-member cannot act as c.
    bootstrap.noticed("d", { records, founded: true });
    expect(bootstrap.isComplete).toBe(false);
    bootstrap.noticed("c", { records, founded: false });
    expect(bootstrap.isComplete).toBe(true);
    expect(bootstrapConfiguration(INITIAL_MEMBERS, bootstrap.records)?.voters).toEqual([
      memberId("a", 1n),
      memberId("b", 2n),
      memberId("c", 3n),
    ]);
  });

  test("one bootstrapped member's records suffice, so an initial member that was down need not hear from the others", () => {
    const bootstrap = new StaticBootstrap(INITIAL_MEMBERS, { name: "a", incarnation: 1n }, records);
    bootstrap.noticed("b", { records, founded: false });
    expect(bootstrap.isComplete).toBe(false);
    bootstrap.noticed("b", { records: records.slice(0, 2), founded: true });
    expect(bootstrap.isComplete).toBe(false);
    bootstrap.noticed("b", { records, founded: true });
    expect(bootstrap.isComplete).toBe(true);
  });
});

describe("the network", () => {
  const heartbeat: Heartbeat = { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false };

  function hello(name: string, incarnation: bigint): PeerHello {
    return { clusterId: new Uint8Array(16), name, incarnation, boot: 1, founders: [], version: PROTOCOL_VERSION };
  }

  /** The peers of node a. `sent` receives the recipient of each message. */
  function peersOfA(sent: string[] = []): Peers {
    const transport: Transport = {
      start: () => undefined,
      setPeers: () => undefined,
      send: (peer) => {
        sent.push(peer);
        return true;
      },
      flush: () => undefined,
      takeReadActivity: () => false,
      close: (callback) => callback(),
    };
    const options = checkNodeOptions({ id: "a", cluster: INITIAL_MEMBERS, directory: "a", stateMachine: () => new Tally() });
    return new Peers(options, { ...STOPPED_CLOCK, setImmediate: () => undefined }, transport, () => undefined);
  }

  test("a message is delivered only to the addressed incarnation, not to another with the same name", () => {
    const sent: string[] = [];
    const peers = peersOfA(sent);
    const sender = new MessageSender(peers, 0, () => undefined);
    expect(sender.send(memberId("b", 2n), heartbeat)).toBe(false);
    expect(peers.opened("b", "main", hello("b", 2n))).toBe(memberId("b", 2n));
    expect(sender.send(memberId("b", 2n), heartbeat)).toBe(true);
    expect(sender.send(memberId("b", 9n), heartbeat)).toBe(false);
    peers.closed("b", "main");
    peers.opened("b", "main", hello("b", 9n));
    expect(sender.send(memberId("b", 2n), heartbeat)).toBe(false);
    expect(sent).toEqual(["b"]);
  });

  test("a restart between a peer's removal and its return is not reported later, even before the peer list is renewed", () => {
    const peers = peersOfA();
    const without = INITIAL_MEMBERS.map((member) => ({ ...member, id: memberId(member.name, 1n) }));
    const withD = [...without, { id: memberId("d", 1n), name: "d", address: "d:1" }];
    const hasRestarted = (boot: number): boolean => peers.hasRestarted({ ...hello("d", 1n), boot });
    // Immediates are dropped, so `renew`, which also forgets the boots of former members, never runs.
    peers.setNeeded(0, withD);
    expect(hasRestarted(1)).toBe(false);
    peers.setNeeded(0, without);
    expect(hasRestarted(2)).toBe(false);
    peers.setNeeded(0, withD);
    // By now d may be the leader. Mistaking its reconnect for a restart would end the promise to its lease.
    expect(hasRestarted(2)).toBe(false);
    expect(hasRestarted(3)).toBe(true);
  });
});
