import { readFileSync } from "node:fs";
import { connect as connectPlain } from "node:net";
import { connect, type TLSSocket } from "node:tls";
import { type Authority, type Certificate, CertificateFolder, replaceFile } from "@quorate/test-support";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { encodeOpening } from "../../src/runtime/wire/handshake.js";
import { deadline, Endpoint, helloOf, introduce } from "./tcp-world.js";

const things: { close(): Promise<void> | void }[] = [];
const folder = new CertificateFolder();
let ours: Authority;
let theirs: Authority;
let a: Certificate;
let b: Certificate;
/** A file with both CA certificates. */
let both: string;

beforeAll(() => {
  ours = folder.authority("ours");
  theirs = folder.authority("theirs");
  a = ours.issue("a");
  b = ours.issue("b");
  both = folder.join("both.crt", ours.certFile, theirs.certFile);
});
afterEach(async () => {
  await Promise.all(things.splice(0).map(async (thing) => thing.close()));
});
afterAll(() => folder.remove());

async function endpoint(name: string, tls?: ConstructorParameters<typeof Endpoint>[1]): Promise<Endpoint> {
  const made = new Endpoint(helloOf(name), tls);
  things.push(made);
  return await made.start();
}

const warned = (each: Endpoint, words: string): Promise<void> =>
  each.until(`a warning of "${words}"`, () => each.warnings.some((text) => text.includes(words)));

/** Waits until both are connected, and sends a message. */
async function talk(from: Endpoint, to: Endpoint): Promise<void> {
  await Promise.all([from.connected(to.self.name), to.connected(from.self.name)]);
  const before = to.received_.length;
  expect(from.say(to.self.name, "hello")).toBe(true);
  await to.until("a message", () => to.received_.length > before);
}

describe("members with certificates", () => {
  test("from one CA connect, and large messages arrive intact", async () => {
    const [one, two] = [await endpoint("a", { tls: a }), await endpoint("b", { tls: b })];
    introduce(one, two);
    await talk(one, two);
    const large = new Uint8Array(5_000_000).map((_, index) => index % 251);
    expect(one.transport.send("b", "bulk", large)).toBe(true);
    one.transport.flush();
    await two.until("the large message", () => two.received_.at(-1)?.channel === "bulk");
    expect(Buffer.compare(two.received_.at(-1)?.payload ?? new Uint8Array(), large)).toBe(0);
    expect([...one.warnings, ...two.warnings]).toEqual([]);
  });

  test("from an intermediate CA connect, even if only the intermediate is trusted", async () => {
    const between = ours.below("between");
    const tls = between.issue("below");
    const [one, two] = [await endpoint("a", { tls }), await endpoint("b", { tls })];
    introduce(one, two);
    await talk(one, two);
    await talk(two, one);
  });

  test.each([
    ["another CA", () => theirs.issue("stranger"), "is not signed by a trusted CA"],
    [
      "the wrong name",
      () => ours.issue("elsewhere", { names: "IP:10.9.8.7,DNS:b.example" }),
      "is valid for IP Address:10.9.8.7, DNS:b.example, not for 127.0.0.1",
    ],
    ["an expired certificate", () => ours.issue("late", { isExpired: true }), "has expired"],
  ])("reject a peer with %s, and say why", async (_, issue, words) => {
    const [good, bad] = [await endpoint("a", { tls: a }), await endpoint("b", { tls: { ...issue(), trustedCaFile: both } })];
    good.transport.setPeers([{ name: "b", address: bad.address }]);
    await warned(good, words);
    expect(good.warnings[0]).toContain("the connection to b at");
    expect(bad.received_).toEqual([]);
  });

  test.each([
    ["another CA", () => theirs.issue("caller"), "the caller is not trusted: its certificate is not signed by a trusted CA"],
    [
      "an expired certificate",
      () => ours.issue("late-caller", { isExpired: true }),
      "the caller is not trusted: its certificate has expired",
    ],
  ])("reject a connection from a peer with %s, and both sides say why", async (_, issue, words) => {
    const [good, bad] = [await endpoint("a", { tls: a }), await endpoint("b", { tls: { ...issue(), trustedCaFile: both } })];
    bad.transport.setPeers([{ name: "a", address: good.address }]);
    await Promise.all([
      warned(bad, `it rejected this node: ${words}`),
      warned(good, "b is refused: the caller is not trusted: its certificate"),
    ]);
    expect([good.openings, bad.openings]).toEqual([[], []]);
  });

  test.each([
    ["none", () => null, "it presented no certificate"],
    [
      "a client-only certificate",
      () => ours.issue("client", { extendedKeyUsage: "clientAuth" }),
      "its certificate is not valid for both server and client authentication, which peers need",
    ],
    [
      "a general-purpose certificate that names no host, like a client's",
      () => ours.issue("nobody", { extendedKeyUsage: null, names: null }),
      "its certificate names no host, so peers cannot verify it",
    ],
  ])("reject a caller with %s", async (_, issue, words) => {
    const shown = issue();
    const credentials = shown === null ? {} : { cert: readFileSync(shown.certFile), key: readFileSync(shown.keyFile) };
    const good = await endpoint("a", { tls: a });
    const port = Number(good.transport.port);
    const caller = connect({ port, host: "127.0.0.1", rejectUnauthorized: false, ...credentials });
    things.push({ close: () => void caller.destroy() });
    caller.on("error", () => undefined);
    caller.write(encodeOpening("main", helloOf("z")));
    caller.resume();
    await deadline("the end", ended(caller));
    expect(good.warnings).toEqual([
      expect.stringContaining(`a connection from 127.0.0.1 was refused: z is refused: the caller is not trusted: ${words}`),
    ]);
  });

  test("time out a caller that does not finish the handshake", async () => {
    const good = await endpoint("a", { tls: a, handshakeTimeoutMs: 300 });
    const caller = connectPlain({ port: Number(good.transport.port), host: "127.0.0.1" });
    things.push({ close: () => void caller.destroy() });
    // The beginning of a message that announces 508 bytes.
    caller.write(Uint8Array.of(22, 3, 1, 2, 0, 1, 0, 1, 252));
    const timer = setInterval(() => caller.write(Uint8Array.of(1)), 50);
    caller.on("error", () => undefined).resume();
    await deadline("the end", ended(caller));
    clearInterval(timer);
    expect(good.warnings).toEqual(["a connection from 127.0.0.1 was closed: it did not complete the handshake within 300 ms"]);
  });

  test("log no warning for a port probe", async () => {
    const good = await endpoint("a", { tls: a });
    const caller = connectPlain({ port: Number(good.transport.port), host: "127.0.0.1" });
    things.push({ close: () => void caller.destroy() });
    caller.once("connect", () => caller.end());
    caller.resume();
    await deadline("the end", ended(caller));
    expect(good.warnings).toEqual([]);
  });
});

describe("one node with TLS and one without", () => {
  test("the node without TLS gets a remedy, and the other logs a warning", async () => {
    const [secure, plain] = [await endpoint("a", { tls: a }), await endpoint("b")];
    plain.transport.setPeers([{ name: "a", address: secure.address }]);
    await Promise.all([
      warned(plain, "it rejected this node: the caller does not use TLS, but this node requires it: start all members"),
      warned(secure, "b is refused: the caller does not use TLS"),
    ]);
  });

  test("the node with TLS gets an explanation, and the other logs a warning", async () => {
    const [secure, plain] = [await endpoint("a", { tls: a }), await endpoint("b")];
    secure.transport.setPeers([{ name: "b", address: plain.address }]);
    await Promise.all([
      warned(secure, "it does not speak TLS"),
      warned(plain, "the caller uses TLS, but this node does not: give all members certificates, or the same secret, or neither"),
    ]);
  });

  test("connect if TLS is optional, and use it once both have it", async () => {
    const plain = await endpoint("b");
    const going = await endpoint("a", { tls: { ...a, optional: true } });
    introduce(going, plain);
    await talk(going, plain);
    await talk(plain, going);
    const secure = await endpoint("c", { tls: b });
    introduce(going, secure);
    await talk(going, secure);
    await talk(secure, going);
  });
});

describe("files that are replaced while in use", () => {
  test("take effect for new connections after each replacement", async () => {
    const old = { ...ours.issue("renewed"), trustedCaFile: both };
    const next = theirs.issue("next");
    const node = await endpoint("a", { tls: old });
    expect(await issuerAt(node)).toBe("CN=ours");
    // For a moment the two do not fit together.
    replaceFile(old.keyFile, next.keyFile);
    expect(await issuerAt(node)).toBe("CN=ours");
    replaceFile(old.certFile, next.certFile);
    while ((await issuerAt(node)) !== "CN=theirs");
    expect(node.warnings).toEqual([]);
  });
});

/** The issuer of the certificate that a node shows to a new caller. */
async function issuerAt(node: Endpoint): Promise<string | undefined> {
  const caller = connect({ port: Number(node.transport.port), host: "127.0.0.1", rejectUnauthorized: false });
  caller.on("error", () => undefined);
  await deadline("a secure connection", new Promise((resolve) => caller.once("secureConnect", resolve)));
  const issuer = caller.getPeerX509Certificate()?.issuer;
  caller.destroy();
  await ended(caller);
  return issuer;
}

function ended(socket: TLSSocket | ReturnType<typeof connectPlain>): Promise<void> {
  return new Promise((resolve) => (socket.closed ? resolve() : socket.once("close", () => resolve())));
}
