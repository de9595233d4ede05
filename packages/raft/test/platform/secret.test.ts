/** The `secret` option: who can connect, what both sides log, and which values are rejected. */
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { type AddressInfo, connect as connectPlain, createServer as createPlainServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { connect, createServer } from "node:tls";
import { CertificateFolder, freePorts } from "@quorate/test-support";
import { afterAll, afterEach, describe, expect, test, vi } from "vitest";
import { openRaftHost, openRaftNode, type RaftNodeOptions, type StateMachine } from "../../src/index.js";
import { Endpoint, helloOf, introduce } from "./tcp-world.js";

const OLD = "0123456789abcdef".repeat(4);
const NEW = "fedcba9876543210".repeat(4);
const PHRASE = "staple orbit lantern mosaic velvet anchor";
const folder = new CertificateFolder();
const things: { close(): unknown }[] = [];

afterEach(async () => {
  vi.unstubAllEnvs();
  await Promise.all(things.splice(0).map(async (thing) => thing.close()));
});
afterAll(() => folder.remove());

async function endpoint(name: string, options: ConstructorParameters<typeof Endpoint>[1]): Promise<Endpoint> {
  const made = new Endpoint(helloOf(name), options);
  things.push(made);
  return await made.start();
}

const warned = (each: Endpoint, words: string): Promise<void> =>
  each.until(`a warning of "${words}"`, () => each.warnings.some((text) => text.includes(words)));

describe("peers", () => {
  test.each([
    ["the same secret", OLD, OLD],
    ["a secret that was saved with a BOM and CRLF", OLD, `\uFEFF${OLD}\r\n`],
    ["the first step of a rotation", OLD, [OLD, NEW]],
    ["the second step of a rotation", `${OLD},${NEW}`, `${NEW}\n${OLD}`],
    ["a passphrase in a list, and on a line of its own", [PHRASE, OLD], `${PHRASE}\n`],
    ["a passphrase after a comma", `${OLD}, ${PHRASE}`, [PHRASE, OLD]],
    ["a passphrase with punctuation", `C# ${PHRASE}; -- ${PHRASE}`, `C# ${PHRASE}; -- ${PHRASE}\n`],
    ["random keys that start like comments", `//${OLD},#${NEW}`, [`#${NEW}`, `//${OLD}`]],
    ["base64 that starts with slashes", `//${"A".repeat(41)}=\n${NEW}`, [NEW, `//${"A".repeat(41)}=`]],
    ["the third step of a rotation", [NEW, OLD], NEW],
  ])("connect with %s", async (_, first, second) => {
    const [a, b] = [await endpoint("a", { secret: first }), await endpoint("b", { secret: second })];
    introduce(a, b);
    await Promise.all([a.connected("b"), b.connected("a")]);
    a.say("b", "hello");
    await b.until("a message", () => b.texts.includes("a: hello"));
    expect([...a.warnings, ...b.warnings]).toEqual([]);
  });

  test("with different secrets are refused, and both sides say why without revealing them", async () => {
    const [a, b] = [await endpoint("a", { secret: OLD }), await endpoint("b", { secret: NEW })];
    a.transport.setPeers([{ name: "b", address: b.address }]);
    await Promise.all([warned(a, "it rejected this node's secret"), warned(b, "it uses a different secret")]);
    expect(a.openings).toEqual([]);
    expect([...a.warnings, ...b.warnings].join()).not.toMatch(/01234567|fedcba98/);
  });

  test("without a secret are refused in both directions", async () => {
    const [a, b] = [await endpoint("a", { secret: OLD }), await endpoint("b", {})];
    introduce(a, b);
    await warned(a, "the caller does not use a secret, but this node requires one");
    await warned(b, "the caller does not use a secret");
    await warned(a, "it does not speak TLS");
    expect([...a.openings, ...b.openings]).toEqual([]);
  });

  test.each(["TLSv1.2", "TLSv1.3"] as const)("refuse a %s client without a key", async (maxVersion) => {
    const a = await endpoint("a", { secret: OLD });
    const client = connect({ host: "127.0.0.1", port: a.transport.port ?? 0, maxVersion, rejectUnauthorized: false });
    await expect(once(client, "secureConnect")).rejects.toThrow();
    await warned(a, "it did not prove that it knows the secret");
  });

  test("suggest no cause if a connection breaks during the handshake", async () => {
    const [a, b] = await Promise.all([endpoint("a", { secret: OLD }), endpoint("b", { secret: OLD })]);
    // Forwards the first message, and then closes both connections.
    const proxy = createPlainServer((caller) =>
      caller
        .on("error", () => undefined)
        .once("data", (hello: Buffer) => {
          const callee = connectPlain(b.transport.port ?? 0, "127.0.0.1").on("error", () => undefined);
          callee.write(hello);
          callee.once("data", () => [caller.destroy(), callee.resetAndDestroy()]);
        }),
    );
    things.push(proxy);
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    a.transport.setPeers([{ name: "b", address: `127.0.0.1:${(proxy.address() as AddressInfo).port}` }]);
    for (const each of [a, b]) {
      await each.until("a warning", () => each.warnings.length > 0);
      expect(each.warnings[0]).toMatch(/: the connection was closed during the TLS handshake$/);
    }
  });

  test("send nothing to a server that presents a certificate, even with verification disabled", async () => {
    vi.stubEnv("NODE_TLS_REJECT_UNAUTHORIZED", "0");
    const { certFile, keyFile } = folder.authority("ca").issue("b");
    const received: unknown[] = [];
    const server = createServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) }, (socket) =>
      socket.on("data", (chunk: Buffer) => received.push(chunk)).on("error", () => undefined),
    );
    things.push(server);
    await once(server.listen(0, "127.0.0.1"), "listening");
    const a = await endpoint("a", { secret: OLD });
    a.transport.setPeers([{ name: "b", address: `127.0.0.1:${(server.address() as AddressInfo).port}` }]);
    await warned(a, "it presented a certificate, but this node uses a secret");
    await a.until("further attempts", () => a.closings.length >= 6);
    expect(received).toEqual([]);
  });

  test("combine the pre-shared key with an ephemeral key exchange", async () => {
    const [a, b] = [await endpoint("a", { secret: OLD }), await endpoint("b", { secret: OLD })];
    const fromServer: Buffer[] = [];
    const proxy = createPlainServer((client) => {
      const server = connectPlain(b.transport.port ?? 0, "127.0.0.1").once("data", (chunk: Buffer) => fromServer.push(chunk));
      pipeline(client, server, client, () => undefined);
    });
    things.push(proxy);
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    a.transport.setPeers([{ name: "b", address: `127.0.0.1:${(proxy.address() as AddressInfo).port}` }]);
    await a.connected("b");
    const [PRE_SHARED_KEY, KEY_SHARE] = [41, 51];
    expect(extensionsOf(fromServer[0] ?? Buffer.alloc(0))).toEqual(expect.arrayContaining([PRE_SHARED_KEY, KEY_SHARE]));
  });
});

/** Returns the extension types of the ServerHello in a TLS record (RFC 8446, section 4.1.3). */
function extensionsOf(record: Buffer): number[] {
  const sessionIdAt = 43;
  const listAt = sessionIdAt + 1 + record.readUInt8(sessionIdAt) + 3;
  const end = listAt + 2 + record.readUInt16BE(listAt);
  const types: number[] = [];
  for (let at = listAt + 2; at < end; at += 4 + record.readUInt16BE(at + 2)) types.push(record.readUInt16BE(at));
  return types;
}

describe("the option", () => {
  const stateMachine = (): StateMachine => ({
    apply: (entries) => entries.map(({ data }) => data),
    snapshot: () => [],
    restore: () => undefined,
  });
  const directory = join(folder.path, "never");
  const base = { id: "a", cluster: [{ name: "a", address: "127.0.0.1:1" }], directory, stateMachine };

  test.each([
    [{ secret: "hunter2" }, "secret has 7 characters, but needs at least 32: generate one with: openssl rand -hex 32"],
    [{ secret: `${OLD},hunter2` }, "secret 2 of 2"],
    [{ secret: `// the peer secret of this environment\n${OLD}\n` }, "secret contains a comment"],
    [{ secret: "# the peer secret of this environment\n" }, "secret contains a comment"],
    [{ secret: `${OLD} # since May` }, "secret contains a comment"],
    [{ secret: "/* the peer secret of this environment */" }, "secret contains a comment"],
    [{ secret: `<!--${OLD}-->\n${NEW}` }, "secret contains a comment"],
    ...["#", "//", ";"].map((mark): [object, string] => [
      { secret: `${NEW}\n${mark}${"0f".repeat(32)}` },
      "has been commented out",
    ]),
    ...[" /*", " <!--", " --", "#", "//", ";"].map((mark): [object, string] => [
      { secret: `${OLD}${mark} since May, the peer secret of this environment` },
      "secret contains a comment",
    ]),
    [{ secret: "hunter2 // replace this with a random secret" }, "secret contains a comment"],
    [{ secret: `The peer secret of this environment\r${OLD}` }, "secret has several lines"],
    [{ secret: [NEW, `${PHRASE}\n${OLD}`] }, "secret has several lines"],
    [{ secret: `${"-".repeat(40)}\n${OLD}` }, "secret has several lines"],
    [{ secret: `-----BEGIN OPENSSH PRIVATE KEY-----\n${OLD}\n-----END OPENSSH PRIVATE KEY-----\n` }, "secret contains PEM data"],
    [{ secret: " \n" }, "secret is empty"],
    [{ secret: [] }, "secret is empty"],
    [{ secret: null }, "must be a string"],
    [{ secret: Buffer.from(OLD) }, "must be a string"],
    [{ secret: Array.from({ length: 9 }, () => OLD) }, "at most 8"],
    [{ secrets: OLD }, "did you mean secret?"],
    [{ secret: OLD, tls: { certFile: "a", keyFile: "b", trustedCaFile: "c" } }, "secret and tls are both set"],
  ])("is rejected without being shown: %#", async (extra, words) => {
    const options = { ...base, ...extra } as RaftNodeOptions;
    for (const open of [() => openRaftNode(options), () => openRaftHost(options)]) {
      const error = await open().catch((thrown: unknown) => thrown);
      expect(error).toMatchObject({ code: "invalidArgument", message: expect.stringContaining(words) });
      expect(String(error)).not.toMatch(/hunter2|01234567/);
    }
    expect(existsSync(directory)).toBe(false);
  });

  test("protects the peer port of a working cluster", async () => {
    const ports = await freePorts(2);
    const cluster = ports.map((port, index) => ({ name: `n${index}`, address: `127.0.0.1:${port}` }));
    const common = { cluster, stateMachine, secret: OLD, electionTimeoutMs: 10_000 };
    const nodes = await Promise.all(
      cluster.map(({ name }) => openRaftNode({ ...common, id: name, directory: join(folder.path, name) })),
    );
    things.push(...nodes);
    await expect(nodes[0]?.propose(Uint8Array.of(7), { timeoutMs: 30_000 })).resolves.toBeDefined();
    const stranger = await endpoint("x", {});
    stranger.transport.setPeers(cluster);
    await warned(stranger, "this node requires one");
  });
});
