/** `recover --in-place` must not split a working cluster, whichever of its members is asked. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openRaftNode, type StateMachine } from "@quorate/raft";
import { lockDirectory } from "@quorate/raft/internal";
import { freePorts, GENEROUS_MS, present } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { refuseIfLed } from "../../src/cli/offline/leader-check.js";
import { StatusResponseSchema } from "../../src/protocol/gen/maintenance_pb.js";
import { encode } from "../../src/protocol/rpc.js";
import { GRPC_HEADERS, mockServer, succeed } from "../client/mock-server.js";
import { frame } from "../server/single.js";

const SPLIT = "has a leader, so a recovery would split it";
/** A server reports the first half of its cluster's ID, which is 7 here. */
const MEMBER = { clusterId: new Uint8Array(16).fill(7, 7), name: "a", incarnation: 1n };

function folder(): string {
  const directory = mkdtempSync(join(tmpdir(), "quorate-leader-check-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

async function server({ clusterId = 7n, memberId = 1n, leader = 0n } = {}): Promise<string> {
  const mock = await mockServer(succeed);
  mock.status = (stream) => {
    stream.respond(GRPC_HEADERS, { waitForTrailers: true });
    stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    stream.end(frame(encode(StatusResponseSchema, { header: { clusterId, memberId }, leader })));
  };
  return mock.address;
}

function check(directory: string, endpoints: string[], hasEndpoints: boolean, member = MEMBER): Promise<string | null> {
  const command = { kind: "recoverInPlace", json: false, cluster: {}, dropAfter: null, yes: true } as const;
  return refuseIfLed({ ...command, directory, connection: { endpoints }, hasEndpoints }, member);
}

async function lockedFolder(): Promise<string> {
  const directory = folder();
  const lock = present((await lockDirectory(directory)) ?? undefined, "the lock");
  onTestFinished(() => new Promise<void>((done) => lock.release(() => done())));
  return directory;
}

test("a running server that follows a leader prevents the recovery", async () => {
  await expect(check(await lockedFolder(), [await server({ leader: 2n })], false)).rejects.toThrow(SPLIT);
});

test("for a stopped member, only endpoints that the operator has named are asked", async ({ skip }) => {
  skip(process.platform === "win32", "needs Unix domain sockets to tell that the member has stopped");
  const endpoints = [await server({ memberId: 3n, leader: 2n })];
  await expect(check(folder(), endpoints, true)).rejects.toThrow(SPLIT);
  expect(await check(folder(), endpoints, false)).toContain("no member is running");
});

test("only the member itself can confirm that it has no leader", async () => {
  const directory = await lockedFolder();
  const others = [
    await server({ memberId: 2n }),
    await server({ clusterId: 8n, leader: 1n }),
    (await mockServer(succeed)).address,
  ];
  expect(await check(directory, others, true)).toMatch(/did not answer.*is another member.*is another member.*unknown method/);
  expect(await check(directory, [...others, await server()], true)).toBeNull();
});

test("a node prevents the recovery as soon as it has a leader, even as a follower", async () => {
  const stateMachine = (): StateMachine => ({
    apply: (entries) => entries.map(({ data }) => data),
    snapshot: () => [],
    restore() {},
  });
  const cluster = (await freePorts(2)).map((port, index) => ({ name: `n${index}`, address: `127.0.0.1:${port}` }));
  async function open(id: string) {
    const directory = folder();
    const node = await openRaftNode({ id, cluster, directory, stateMachine, segmentBytes: 65_536 });
    onTestFinished(() => node.close());
    const { clusterId, incarnation } = node.status();
    const member = { clusterId: Buffer.from(clusterId, "hex"), name: id, incarnation: BigInt(`0x${incarnation}`) };
    return { node, check: () => check(directory, [], false, member) };
  }
  const first = await open("n0");
  expect(await first.check()).toBeNull();
  for (const each of [first, await open("n1")]) {
    await each.node.propose(Uint8Array.of(1), { timeoutMs: GENEROUS_MS });
    await expect(each.check()).rejects.toThrow(SPLIT);
  }
});
