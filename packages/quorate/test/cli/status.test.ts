/** `quorate status` over real sockets, against a Quorate server, a failing server, and endpoints that are not servers. */
import { readFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, createServer, type Server } from "node:net";
import { afterEach, describe, expect, it, vi } from "vitest";
import { status } from "../../src/cli/status/run.js";
import { formatBytes } from "../../src/cli/status/view.js";
import { WireWriter } from "../../src/protocol/wire-format.js";
import type { Method } from "../../src/transport/grpc/router.js";
import { GrpcServer } from "../../src/transport/grpc/server.js";
import { GrpcCode, GrpcError } from "../../src/transport/grpc/status.js";
import { ClientPort } from "../../src/transport/port/client-port.js";
import { openSingle } from "../server/single.js";

const ends: (() => Promise<void>)[] = [];

afterEach(async () => {
  await Promise.all(ends.splice(0).map((end) => end()));
});

interface FakeStatus {
  readonly memberId: bigint;
  readonly leader: bigint;
  readonly clusterId?: bigint;
  readonly errors?: readonly string[];
  readonly isLearner?: boolean;
}

const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);

function statusResponse(fake: FakeStatus): Uint8Array {
  const writer = new WireWriter();
  const header = writer.beginMessage(1);
  writer.int64ExactField(1, fake.clusterId ?? 99n);
  writer.int64ExactField(2, fake.memberId);
  writer.endMessage(header);
  writer.bytesField(2, utf8("3.4.30"));
  writer.int64Field(3, 20_480);
  writer.int64ExactField(4, fake.leader);
  writer.int64Field(5, 17);
  writer.int64Field(6, 2);
  writer.int64Field(7, 16);
  for (const error of fake.errors ?? []) writer.bytesField(8, utf8(error));
  writer.int64Field(9, 20_480);
  writer.boolField(10, fake.isLearner === true);
  writer.bytesField(99, utf8("from a newer version"));
  return writer.finish();
}

function memberListResponse(members: readonly (readonly [bigint, string])[]): Uint8Array {
  const writer = new WireWriter();
  for (const [id, name] of members) {
    const member = writer.beginMessage(2);
    writer.int64ExactField(1, id);
    writer.bytesField(2, utf8(name));
    writer.bytesField(3, utf8("http://127.0.0.1:2380"));
    writer.endMessage(member);
  }
  return writer.finish();
}

async function grpcServer(routes: Readonly<Record<string, () => Uint8Array>>): Promise<string> {
  const methods = Object.entries(routes).map(([path, handle]): [string, Method] => [
    `/etcdserverpb.${path}`,
    { kind: "unary", handle },
  ]);
  const port = new ClientPort({
    grpc: new GrpcServer({ routes: new Map(methods) }),
    http: (_, response) => response.end("hello"),
  });
  const number = await port.listen("127.0.0.1", 0);
  ends.push(() => port.stop(0));
  return `127.0.0.1:${number}`;
}

/** Listens, and hands connections to `serve`. */
async function rawServer(server: Server): Promise<string> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  ends.push(() => new Promise((resolve) => server.close(() => resolve())));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function closedPort(): Promise<string> {
  const server = createServer();
  const endpoint = await rawServer(server);
  await ends.pop()?.();
  return endpoint;
}

async function ask(endpoints: readonly string[], timeoutMs = 30_000, json = false): Promise<{ code: number; lines: string[] }> {
  const lines: string[] = [];
  const code = await status({ endpoints, timeoutMs, json }, (line) => lines.push(line));
  return { code, lines };
}

describe("quorate status", () => {
  it("prints a table of the responding members, with full 64-bit IDs", async () => {
    const members = memberListResponse([
      [0xffff_ffff_ffff_fff1n, "a"],
      [2n, "b"],
    ]);
    const a = await grpcServer({
      "Maintenance/Status": () => statusResponse({ memberId: 0xffff_ffff_ffff_fff1n, leader: 0xffff_ffff_ffff_fff1n }),
      "Cluster/MemberList": () => members,
    });
    const b = await grpcServer({
      "Maintenance/Status": () => statusResponse({ memberId: 2n, leader: 0n, errors: ["etcdserver: no leader"] }),
      "Cluster/MemberList": () => members,
    });
    const { code, lines } = await ask([a, b]);
    expect(code).toBe(0);
    const pad = (text: string): string => text.padEnd(Math.max(a.length, b.length));
    expect(lines).toEqual([
      `${pad("ENDPOINT")}  NAME  MEMBER ID         VERSION  DB SIZE  LEADER  TERM  INDEX  APPLIED  QUORATE`,
      `${pad(a)}  a     fffffffffffffff1  3.4.30   20.5 kB  yes        2     17       16  -`,
      `${pad(b)}  b     2                 3.4.30   20.5 kB  no         2     17       16  -`,
      `${b} says: etcdserver: no leader`,
    ]);
    const json = await ask([a, "127.0.0.1:1"], 30_000, true);
    expect({ code: json.code, lines: json.lines.length }).toEqual({ code: 1, lines: 1 });
    expect(JSON.parse(json.lines[0] ?? "")).toMatchObject({
      endpoints: [
        { endpoint: a, reachable: true, memberId: "fffffffffffffff1", dbSizeBytes: 20_480, isLeader: true },
        { endpoint: "127.0.0.1:1", reachable: false, error: expect.stringContaining("connection refused") },
      ],
    });
  });

  it.each([2n, 0n])("fails if the endpoints belong to two clusters, where the second has the leader %i", async (leader) => {
    const a = await grpcServer({ "Maintenance/Status": () => statusResponse({ memberId: 1n, leader: 1n, clusterId: 0xan }) });
    const b = await grpcServer({ "Maintenance/Status": () => statusResponse({ memberId: 2n, leader, clusterId: 0xbn }) });
    const error = `the endpoints belong to 2 different clusters (cluster a at ${a}; cluster b at ${b}): stop the members of the wrong cluster, or remove their endpoints`;
    const { code, lines } = await ask([a, b]);
    expect([code, lines.at(-1)]).toEqual([1, `error: ${error}`]);
    const json = await ask([a, b], 30_000, true);
    expect(json.code).toBe(1);
    expect(JSON.parse(json.lines[0] ?? "")).toMatchObject({ endpoints: [{ clusterId: "a" }, { clusterId: "b" }], error });
  });

  it("shows Quorate's release, which etcd's clients do not see", async () => {
    const { port, close } = await openSingle();
    ends.push(close);
    const endpoint = `127.0.0.1:${port}`;
    const { version } = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8"));
    expect((await ask([endpoint])).lines[1]?.split(" ").at(-1)).toBe(version);
    const { lines } = await ask([endpoint], 30_000, true);
    expect(JSON.parse(lines[0] ?? "")).toMatchObject({ endpoints: [{ version: "3.6.0", quorateVersion: version }] });
    const plain = await (await fetch(`http://${endpoint}/v3/maintenance/status`, { method: "POST", body: "{}" })).text();
    expect([plain.includes('"version":"3.6.0"'), plain.includes("quorate")]).toEqual([true, false]);
  });

  it("shows what a member under repair is waiting for", async () => {
    const { server, port, close } = await openSingle();
    ends.push(close);
    const now = server.node.status();
    vi.spyOn(server.node, "status").mockReturnValue({ ...now, recovering: "entry 7 of term 2 is lost on this node" });
    const { lines } = await ask([`127.0.0.1:${port}`]);
    expect(lines.at(-1)).toBe(`127.0.0.1:${port} says: recovering: entry 7 of term 2 is lost on this node`);
  });

  it("shows a node that cannot list members, and marks a learner", async () => {
    const endpoint = await grpcServer({
      "Maintenance/Status": () => statusResponse({ memberId: 3n, leader: 1n, isLearner: true }),
    });
    const { code, lines } = await ask([endpoint]);
    expect(code).toBe(0);
    expect(lines[1]).toMatch(/ {2}- {5}3 .*learner/);
  });

  it("prints one line for each unreachable endpoint, and exits with code 1", async () => {
    const good = await grpcServer({ "Maintenance/Status": () => statusResponse({ memberId: 1n, leader: 1n }) });
    const closed = await closedPort();
    const mute = await rawServer(createServer((socket) => socket.on("error", () => {}).resume()));
    const rude = await rawServer(createServer((socket) => socket.on("error", () => {}).destroy()));
    const { code, lines } = await ask([good, closed, rude]);
    expect(code).toBe(1);
    expect(lines.slice(2)).toEqual([
      `unreachable: ${closed}: connection refused; is the node running?`,
      expect.stringMatching(
        new RegExp(
          `^unreachable: ${rude}: the connection was (reset|closed without a response); check that this is the client port, not the peer port$`,
        ),
      ),
    ]);
    // Asked separately, so that the others need not respond within the short timeout.
    expect(await ask([mute], 500)).toEqual({ code: 1, lines: [`unreachable: ${mute}: no response within 500 ms`] });
  });

  it("reports an endpoint that is not a compatible server", async () => {
    const refusing = await grpcServer({
      "Maintenance/Status": () => {
        throw new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: zu früh");
      },
    });
    const other = await grpcServer({});
    const rubbish = await grpcServer({ "Maintenance/Status": () => Uint8Array.of(0x0a, 0xff) });
    const http1 = createHttpServer((_, response) => response.end("hello"));
    const web = await rawServer(http1);
    ends.push(async () => http1.closeAllConnections());
    const { code, lines } = await ask([refusing, other, rubbish, web]);
    expect(code).toBe(1);
    expect(lines).toEqual([
      `unreachable: ${refusing}: rejected the request: etcdserver: zu früh (gRPC code 14)`,
      `unreachable: ${other}: rejected the request: unknown service etcdserverpb.Maintenance (gRPC code 12)`,
      expect.stringMatching(new RegExp(`^unreachable: ${rubbish}: sent a malformed response: `)),
      expect.stringMatching(
        new RegExp(`^unreachable: ${web}: (does not speak HTTP/2; is it the client port\\?|the connection was .*)$`),
      ),
    ]);
  });

  it.each([
    [0, "0 B"],
    [999, "999 B"],
    [1000, "1.0 kB"],
    [20_480, "20.5 kB"],
    [999_949, "999.9 kB"],
    [999_950, "1.0 MB"],
    [64 * 1024 * 1024, "67.1 MB"],
    [5e12, "5.0 TB"],
  ])("%i bytes are %s", (bytes, text) => {
    expect(formatBytes(bytes)).toBe(text);
  });
});
