import { once } from "node:events";
import { createServer } from "node:net";
import { afterEach, describe, expect, test } from "vitest";
import { encodeOpening, encodeRefused } from "../../src/runtime/wire/handshake.js";
import { bytesOf, flipBit, frame, randomBytes, seededRandom } from "../runtime/wire/bytes.js";
import { deadline, Endpoint, helloOf, introduce, RawClient, RawServer, textBytes } from "./tcp-world.js";

const things: { close(): Promise<void> | void }[] = [];

afterEach(async () => {
  await Promise.all(things.splice(0).map(async (thing) => thing.close()));
});

async function endpoint(name: string, options: ConstructorParameters<typeof Endpoint>[1] = {}): Promise<Endpoint> {
  const made = new Endpoint(helloOf(name), options);
  things.push(made);
  return await made.start();
}

function client(to: Endpoint): RawClient {
  const made = new RawClient(to.transport.port);
  things.push({ close: () => made.destroy() });
  return made;
}

/** Two connected nodes, to check that they can still exchange messages. */
async function pair(
  options: ConstructorParameters<typeof Endpoint>[1] = {},
): Promise<{ a: Endpoint; b: Endpoint; stillTalking: () => Promise<void> }> {
  const [a, b] = [await endpoint("a", options), await endpoint("b")];
  introduce(a, b);
  await Promise.all([a.connected("b"), b.connected("a")]);
  const stillTalking = async (): Promise<void> => {
    const before = a.received_.length;
    expect(b.say("a", "hello")).toBe(true);
    await a.until("a message", () => a.received_.length > before);
    expect([...a.closings, ...b.closings]).toEqual([]);
  };
  return { a, b, stillTalking };
}

/** The first bytes that a node b of each release sends. */
const OPENINGS = {
  "0.13.0": "UVVPUgUADgABACUAAQEBAQEBAQEBAQEBAQEBAQEBAGJiAAAAAAAAAAEAAAAAAAAAAJNosXI=",
  "0.14.0": "UVVPUg4ADwABADEAAQEBAQEBAQEBAQEBAQEBAQEBAGJiAAAAAAAAAAEAAAAAAAAAAAAAAAAAAAAAAAAAACGr8KM=",
};

describe("other protocol versions", () => {
  test("a caller that supports only newer versions gets a rejection that it can parse", async () => {
    const a = await endpoint("a");
    const caller = client(a);
    caller.socket.write(encodeOpening("main", helloOf("b"), { min: 97, max: 99 }));
    expect(await caller.answer()).toEqual({
      kind: "refused",
      reason: `the caller speaks peer protocol version 97 to 99, but this node speaks 15 to 16: upgrade this node first`,
    });
    await caller.ended;
    expect(a.warnings).toEqual([
      `a connection from 127.0.0.1 was refused: the caller speaks peer protocol version 97 to 99, but this node speaks 15 to 16: upgrade this node first`,
    ]);
    expect(a.received_).toEqual([]);
  });

  const STEP = "upgrade every member to release 0.14.0 first, or stop all members and upgrade them together";

  test("a caller of release 0.13.0 is refused, and both sides get the upgrade step", async () => {
    const a = await endpoint("a");
    const caller = client(a);
    caller.socket.write(Buffer.from(OPENINGS["0.13.0"], "base64"));
    const reason = `the caller speaks peer protocol version 5 to 14, but this node speaks 15 to 16: ${STEP}`;
    expect(await caller.answer()).toEqual({ kind: "refused", reason });
    await caller.ended;
    expect(a.warnings).toEqual([`a connection from 127.0.0.1 was refused: ${reason}`]);
  });

  test("a rejection by release 0.13.0 is reported with the upgrade step", async () => {
    const server = new RawServer(helloOf("b"), () => undefined, encodeRefused("upgrade this node first", { min: 5, max: 14 }));
    things.push(server);
    await server.listen();
    const a = await endpoint("a");
    a.transport.setPeers([{ name: "b", address: server.address }]);
    await a.until("a refusal", () => a.closings.length > 0);
    expect(a.warnings[0]).toContain(`it speaks peer protocol version 5 to 14, but this node speaks 15 to 16: ${STEP}`);
  });

  test("a caller of release 0.14.0, which also offers version 14, is accepted", async () => {
    const a = await endpoint("a");
    const caller = client(a);
    caller.socket.write(Buffer.from(OPENINGS["0.14.0"], "base64"));
    expect(await caller.answer()).toMatchObject({ kind: "accepted", hello: { name: "a", version: 15 } });
    expect(a.warnings).toEqual([]);
  });

  test("a rejection by a newer peer is reported unchanged", async () => {
    const words = "the caller speaks peer protocol version 15 to 16, but this node speaks 97 to 99: upgrade the caller first";
    const server = new RawServer(helloOf("b"), () => undefined, encodeRefused(words, { min: 97, max: 99 }));
    things.push(server);
    await server.listen();
    const a = await endpoint("a");
    a.transport.setPeers([{ name: "b", address: server.address }]);
    await a.until("a refusal", () => a.closings.length > 0);
    expect(a.closings[0]?.reason).toBe(`it rejected this node: ${words}`);
    expect(a.warnings[0]).toContain(words);
  });
});

describe("invalid data on incoming connections", () => {
  test("random bytes and truncated or corrupt handshakes cause one warning, and do not affect a valid peer", async () => {
    const { a, stillTalking } = await pair({ handshakeTimeoutMs: 60_000 });
    const random = seededRandom(11);
    const opening = encodeOpening("main", helloOf("z"));
    for (let round = 0; round < 120; round += 1) {
      const stranger = await client(a).connected();
      const kind = round % 4;
      if (kind === 0) stranger.socket.end(randomBytes(random, 1 + (random() % 5000)));
      else if (kind === 1) stranger.socket.end(opening.subarray(0, 1 + (random() % (opening.length - 1))));
      else if (kind === 2) stranger.socket.end(flipBit(opening, random() % (opening.length * 8)));
      else stranger.socket.end(textBytes("GET /metrics HTTP/1.1\r\n\r\n"));
      await stranger.ended;
      if (round % 20 === 0) await stillTalking();
    }
    await stillTalking();
    expect(a.warnings.length).toBe(1);
    expect(a.warnings[0]).toMatch(/^a connection from 127\.0\.0\.1 was closed: it /);
    expect(a.texts.every((each) => each === "b: hello")).toBe(true);
  });

  test("a port probe causes no warning", async () => {
    const { a, stillTalking } = await pair();
    const stranger = await client(a).connected();
    stranger.socket.end();
    await stranger.ended;
    await stillTalking();
    expect(a.warnings).toEqual([]);
  });

  test("a corrupt stream from an accepted peer never delivers a message that was not sent", async () => {
    const { a, stillTalking } = await pair({ maxFrameBytes: 1024 * 1024 });
    const random = seededRandom(12);
    const sent = ["one", "two two", "three three three"].map(textBytes);
    const stream = bytesOf(...sent.map(frame));
    for (let round = 0; round < 150; round += 1) {
      const name = `z${round}`;
      const peer = client(a);
      expect(await peer.greet(helloOf(name))).toMatchObject({ kind: "accepted" });
      const kind = round % 3;
      if (kind === 0) peer.socket.end(flipBit(stream, random() % (stream.length * 8)));
      else if (kind === 1) peer.socket.end(bytesOf(stream, Uint8Array.of(0xff, 0xff, 0xff, 0x7f), randomBytes(random, 100)));
      else peer.socket.end(stream.subarray(0, random() % stream.length));
      await peer.ended;
      const found = a.received_.filter(({ from }) => from === name).map(({ payload }) => String.fromCharCode(...payload));
      expect(found).toEqual(["one", "two two", "three three three"].slice(0, found.length));
      if (kind !== 1) expect(found.length).toBeLessThan(3);
      if (round % 30 === 0) await stillTalking();
    }
    await stillTalking();
    // One address, one warning.
    expect(a.warnings.length).toBe(1);
    expect(a.warnings[0]).toMatch(/^the connection from z\d+ at 127\.0\.0\.1 was closed: a frame /);
  });

  test("a huge frame length only closes the connection", async () => {
    const { a, stillTalking } = await pair();
    const peer = client(a);
    await peer.greet(helloOf("z"));
    const before = process.memoryUsage().arrayBuffers;
    peer.socket.write(Uint8Array.of(0xff, 0xff, 0xff, 0xff, 1, 2, 3, 4));
    await peer.ended;
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(16 * 1024 * 1024);
    expect(a.warnings).toEqual([
      "the connection from z at 127.0.0.1 was closed: a frame declares 4294967295 bytes, but the limit is 83886080",
    ]);
    await stillTalking();
  });

  test("a caller that sends data before the handshake response is disconnected", async () => {
    const a = await endpoint("a");
    const hasty = client(a);
    hasty.socket.write(bytesOf(encodeOpening("main", helloOf("z")), frame(textBytes("x"))));
    await hasty.ended;
    expect(hasty.bytes.length).toBe(0);
    expect(a.received_).toEqual([]);
    expect(a.warnings).toEqual(["a connection from 127.0.0.1 was closed: it sent data before the handshake was complete"]);
  });

  test("a caller that sends nothing, or stalls during the handshake, times out", async () => {
    const { a, stillTalking } = await pair({ handshakeTimeoutMs: 1000 });
    const [silent, slow] = [client(a), client(a)];
    slow.socket.write(encodeOpening("main", helloOf("z")).subarray(0, 20));
    await Promise.all([silent.ended, slow.ended]);
    expect(a.warnings).toEqual(["a connection from 127.0.0.1 was closed: it did not complete the handshake within 1000 ms"]);
    await stillTalking();
  });
});

describe("a dialed address that misbehaves", () => {
  async function answering(bytes: (opening: Uint8Array) => Uint8Array | null, handshakeTimeoutMs = 5000): Promise<Endpoint> {
    const server = createServer((socket) => {
      socket.on("error", () => undefined);
      socket.on("data", (chunk: Buffer) => {
        const answer = bytes(chunk);
        if (answer === null) socket.destroy();
        else socket.write(answer);
      });
      open.push(socket);
    });
    const open: { destroy(): void }[] = [];
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    things.push({
      close: () => {
        for (const socket of open) socket.destroy();
        server.close();
      },
    });
    const address = server.address();
    if (typeof address !== "object" || address === null) throw new Error("no address");
    const a = await endpoint("a", { handshakeTimeoutMs });
    a.transport.setPeers([{ name: "b", address: `127.0.0.1:${address.port}` }]);
    await a.until("an end", () => a.closings.length >= 2);
    expect(a.openings).toEqual([]);
    return a;
  }

  test("sends random bytes", async () => {
    const random = seededRandom(13);
    const a = await answering(() => randomBytes(random, 100));
    expect(a.closings[0]?.reason).toContain("does not speak the peer protocol");
  });

  test("echoes the handshake", async () => {
    const a = await answering((opening) => opening);
    expect(a.closings[0]?.reason).toContain("echoes");
    expect(a.warnings.length).toBe(1);
  });

  test("never responds", async () => {
    const a = await answering(() => new Uint8Array(), 100);
    expect(a.closings[0]?.reason).toBe("it did not complete the handshake within 100 ms");
  });

  test("closes the connection", async () => {
    const a = await answering(() => null);
    expect(a.closings[0]?.reason).toMatch(/closed the connection|reset/);
  });

  test("sends data that is no receipt", async () => {
    const server = new RawServer(helloOf("b"), (_, socket) => socket.write("what is this?"));
    things.push(server);
    await server.listen();
    const a = await endpoint("a");
    a.transport.setPeers([{ name: "b", address: server.address }]);
    await a.connected("b");
    a.say("b", "x");
    await a.until("the end", () => a.closings.length > 0);
    expect(a.closings[0]).toEqual({
      link: "b main",
      reason: expect.stringContaining("it acknowledged"),
      refused: false,
    });
  });
});

describe("connection limits", () => {
  test("beyond the limit on unidentified connections, the oldest is closed, so a peer can always connect", async () => {
    const a = await endpoint("a", { maxUnauthenticated: 3 });
    const strangers: RawClient[] = [];
    for (let count = 0; count < 5; count += 1) strangers.push(await client(a).connected());
    await deadline("the end of the oldest two", Promise.all([strangers[0]?.ended, strangers[1]?.ended]));
    const peer = client(a);
    expect(await peer.greet(helloOf("b"))).toMatchObject({ kind: "accepted" });
    await strangers[2]?.ended;
    expect(strangers.slice(3).map(({ socket }) => socket.destroyed)).toEqual([false, false]);
    expect(a.warnings).toEqual([]);
  });

  test("accepted peers have a limit, and those that this node dials take precedence", async () => {
    const b = await endpoint("b");
    const a = await endpoint("a", { maxAccepted: 2 });
    a.transport.setPeers([{ name: "b", address: b.address }]);
    const [first, second, third] = [client(a), client(a), client(a)];
    expect(await first.greet(helloOf("x"))).toMatchObject({ kind: "accepted" });
    expect(await second.greet(helloOf("y"))).toMatchObject({ kind: "accepted" });
    expect(await third.greet(helloOf("z"))).toMatchObject({
      kind: "refused",
      reason: "this node has reached its limit of 2 peer connections",
    });
    // The same peer does not count twice.
    const again = client(a);
    expect(await again.greet(helloOf("y"))).toMatchObject({ kind: "accepted" });
    b.transport.setPeers([{ name: "a", address: a.address }]);
    await b.connected("a");
    await Promise.all([first.ended, again.ended]);
    const late = client(a);
    expect(await late.greet(helloOf("x"))).toMatchObject({ kind: "refused" });
  });
});
