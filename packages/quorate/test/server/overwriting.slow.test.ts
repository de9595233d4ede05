/**
 * Continuously overwrites keys on three servers with virtual clocks and disks. Their resource use must stay bounded.
 * SIMULATED_SECONDS sets the simulated duration: five minutes by default, and an hour in `npm run suite -- growth`.
 */

import { createNodeApi, NodeHost, type RaftNode } from "@quorate/raft/runtime";
import { Scheduler, SeededRandom, VirtualClock, VirtualDisk, VirtualNetwork } from "@quorate/raft/sim";
import { expect, test } from "vitest";
import { checkNodeOptions } from "../../../raft/src/runtime/api/options.js";
import { DataQuota } from "../../src/api/space/data-quota.js";
import { encodePutRequest } from "../../src/protocol/index.js";
import { decodeResult, encodeCommand, KvMachine } from "../../src/store/index.js";
import { putRequest } from "../store/harness.js";

const KIB = 1024;
const SECONDS = Number(process.env["SIMULATED_SECONDS"] ?? 300);
const QUOTA_BYTES = 4096 * KIB;
const NAMES = ["a", "b", "c"] as const;
const LIMITS = { snapshotLogBytes: 512 * KIB, maxTrailingBytes: 256 * KIB, segmentBytes: 256 * KIB };

interface Server {
  readonly host: NodeHost<KvMachine>;
  readonly node: RaftNode<KvMachine>;
  keeper: DataQuota | null;
}

function start(name: string, scheduler: Scheduler, network: VirtualNetwork): Server {
  const clock = new VirtualClock(scheduler);
  const random = new SeededRandom(3, name.charCodeAt(0));
  const virtualDisk = new VirtualDisk({ scheduler, random, location: `/${name}`, syncMicros: 500 });
  const options = {
    id: name,
    cluster: NAMES.map((each) => ({ name: each, address: `${each}:1` })),
    directory: name,
    stateMachine: () => new KvMachine(),
    heartbeatIntervalMs: 500,
    electionTimeoutMs: 2000,
    ...LIMITS,
  };
  const ports = {
    clock,
    random,
    disk: virtualDisk.mount((body) => clock.asNode(body)),
    transport: network.attach(`${name}:1`, clock),
  };
  const host = new NodeHost<KvMachine>(checkNodeOptions(options), ports, options.stateMachine);
  host.open((error) => expect(error).toBeNull());
  return { host, node: createNodeApi(host), keeper: null };
}

/** Lets pending promises run between two steps of the simulation. */
function realTurn(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve);
  });
}

test("three stores under constant overwrites stay within their quota, and accept every write", {
  timeout: 1_800_000,
}, async () => {
  const scheduler = new Scheduler();
  const network = new VirtualNetwork({ scheduler, random: new SeededRandom(3) });
  const servers = NAMES.map((name) => start(name, scheduler, network));
  const isLed = (): boolean => servers.every(({ node }) => node.status().leader !== null);
  expect(scheduler.runUntil(isLed, 60_000_000)).toBe(true);
  const nowMs = (): number => scheduler.now() / 1000;
  for (const each of servers)
    each.keeper = new DataQuota(
      each.node,
      BigInt(`0x${each.node.status().incarnation}`),
      {
        quotaBytes: QUOTA_BYTES,
        autoCompaction: { mode: "periodic", periodMs: 3_600_000 },
        maxLogBytes: 2 ** 30,
        maxWaitingBytes: 0,
      },
      nowMs,
    );
  const value = "x".repeat(8 * KIB);
  const refused: unknown[] = [];
  let written = 0;
  let [maxData, maxLog] = [0, 0];
  for (let second = 0; second < SECONDS; second += 1) {
    for (const { node, keeper } of servers) {
      const command = encodeCommand("put", encodePutRequest(putRequest({ key: `k${second % 5}`, value })));
      const write = async (): Promise<void> => {
        await keeper?.admit(command.length, 5000);
        if (decodeResult((await node.propose(command)).result).ok) written += 1;
      };
      write().catch((error: unknown) => refused.push(error));
      void keeper?.check().catch(() => undefined);
    }
    for (let part = 0; part < 4; part += 1) {
      await realTurn();
      scheduler.runUntil(() => false, 250_000);
    }
    for (const { node, host } of servers) {
      maxLog = Math.max(maxLog, node.status().logBytesInMemory);
      maxData = Math.max(maxData, host.running?.runner.machine.sizeInBytes ?? 0);
    }
  }
  await realTurn();
  expect(refused).toEqual([]);
  // The last second's may be on their way.
  expect(written).toBeGreaterThanOrEqual(3 * (SECONDS - 2));
  expect(maxData).toBeLessThan(QUOTA_BYTES);
  expect(maxLog).toBeLessThan(QUOTA_BYTES);
});
