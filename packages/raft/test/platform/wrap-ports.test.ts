/** A program's `wrapPorts` may keep the buffers that pass through it, spread the ports, or replace the transport. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts, GENEROUS_MS } from "@quorate/test-support";
import { expect, onTestFinished, test, vi } from "vitest";
import { type OpenExtras, openRaftNode, openReplica, type RaftNodeOptions } from "../../src/index.js";
import { createTransport } from "../../src/platform/index.js";
import type { Ports } from "../../src/runtime/index.js";
import { Tally } from "../runtime/virtual-nodes.js";

const COMMAND_BYTES = 100_000;

const secret = "4f1c9a7be2d05836c1aa90e47b3d62f8";

type Wrap = (ports: Ports, address: string) => Ports;

/** Replicates a large command in a new cluster, and returns the process warnings. */
async function replicate(wrap: Wrap, own: Partial<RaftNodeOptions> = {}, extras: OpenExtras = {}) {
  const emitWarning = vi.spyOn(process, "emitWarning").mockReturnValue();
  const directory = mkdtempSync(join(tmpdir(), "quorate-wrap-ports-"));
  const cluster = (await freePorts(2)).map((port, index) => ({ name: `n${index}`, address: `127.0.0.1:${port}` }));
  const options = { cluster, stateMachine: () => new Tally(), heartbeatIntervalMs: 20, electionTimeoutMs: 200, ...own };
  const nodes = await Promise.all(
    cluster.map(({ name, address }) =>
      openRaftNode(
        { ...options, id: name, directory: join(directory, name) },
        { ...extras, wrapPorts: (ports) => wrap(ports, address) },
      ),
    ),
  );
  onTestFinished(async () => {
    emitWarning.mockRestore();
    await Promise.all(nodes.map((node) => node.close({ handOver: false })));
    rmSync(directory, { recursive: true });
  });
  // A busy machine may cause an election, which fails the proposal.
  await expect.poll(() => nodes[0]?.propose(new Uint8Array(COMMAND_BYTES)), { timeout: GENEROUS_MS }).toBeDefined();
  return emitWarning.mock.calls.map(([warning]) => warning);
}

/** Returns the large payloads that a wrapper has seen. It replaces `send` after `wrapPorts` has returned, as a fault injector would. */
async function payloadsOfLargeCommand(extras: OpenExtras): Promise<readonly Uint8Array[]> {
  const payloads: Uint8Array[] = [];
  const wrap: Wrap = (ports) => {
    const send = ports.transport.send.bind(ports.transport);
    queueMicrotask(() => {
      ports.transport.send = (peer, channel, payload) => {
        if (payload.length > COMMAND_BYTES) payloads.push(payload);
        return send(peer, channel, payload);
      };
    });
    return ports;
  };
  await replicate(wrap, {}, extras);
  expect(payloads).not.toHaveLength(0);
  return payloads;
}

test("a payload that a wrapper keeps stays intact", async () => {
  for (const payload of await payloadsOfLargeCommand({})) expect(payload.length).toBeGreaterThan(COMMAND_BYTES);
});

test("payloads are freed if the wrapper declares that it keeps none", async () => {
  const payloads = await payloadsOfLargeCommand({ keepsNoBuffers: true });
  await expect.poll(() => payloads[0]?.length, { timeout: GENEROUS_MS }).toBe(0);
});

test("the ports, the files and the handler can be spread, and a wrapper that starts late may use a secret", async () => {
  const wrap: Wrap = ({ clock, random, disk, transport }) => ({
    clock: { ...clock },
    random: { ...random },
    disk: { ...disk, open: (path, mode, done) => disk.open(path, mode, (error, file) => done(error, file && { ...file })) },
    transport: { ...transport, start: (handler) => void setImmediate(() => transport.start({ ...handler })) },
  });
  expect(await replicate(wrap, { secret })).toEqual([]);
});

/** Replaces the transport with an unprotected one. */
const replacing: Wrap = (ports, address) => ({ ...ports, transport: createTransport({}, address) });

test("a replaced transport that would ignore the secret is refused", async () => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-wrap-ports-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [port] = await freePorts(1);
  const options = { name: "a", cluster: `a=127.0.0.1:${port}`, directory, stateMachine: () => new Tally() };
  const extras = { wrapPorts: (ports: Ports) => replacing(ports, `127.0.0.1:${port}`) };
  await expect(openRaftNode({ ...options, secret }, extras)).rejects.toThrow("secret does not protect");
  await (await openRaftNode(options, extras)).close();
});

test("a replica refuses a replaced transport too, but accepts a wrapped one", async () => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-wrap-ports-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [port, ownPort] = await freePorts(2);
  const options = { discover: [`127.0.0.1:${port}`], expect: 1, directory, secret, stateMachine: () => new Tally() };
  const start = async (wrapPorts: (ports: Ports) => Ports): Promise<void> => {
    await using replica = await openReplica(
      { ...options, electionTimeoutMs: 200, heartbeatIntervalMs: 20 },
      { wrapPorts, log() {} },
    );
    await replica.started;
  };
  await expect(start((ports) => replacing(ports, `127.0.0.1:${ownPort}`))).rejects.toThrow("secret does not protect");
  await start((ports) => ({ ...ports, transport: { ...ports.transport } }));
});
