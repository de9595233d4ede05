import { once } from "node:events";
import { freePort } from "@quorate/test-support";
import { afterEach, describe, expect, test } from "vitest";
import type { Hello } from "../../src/runtime/ports.js";
import { FrameDecoder } from "../../src/runtime/wire/frame.js";
import { deadline, Endpoint, helloOf, introduce, RawClient, RawServer, turn } from "./tcp-world.js";

const things: { close(): Promise<void> | void }[] = [];

afterEach(async () => {
  await Promise.all(things.splice(0).map(async (thing) => thing.close()));
});

async function endpoint(
  name: string,
  options: ConstructorParameters<typeof Endpoint>[1] = {},
  hello: Hello = helloOf(name),
): Promise<Endpoint> {
  const made = new Endpoint(hello, options);
  things.push(made);
  return await made.start();
}

async function rawServer(...given: ConstructorParameters<typeof RawServer>): Promise<RawServer> {
  const made = new RawServer(...given);
  things.push(made);
  return await made.listen();
}

function filled(length: number, value: number): Uint8Array {
  return new Uint8Array(length).fill(value);
}

describe("sending messages", () => {
  test("three nodes exchange messages on both channels, each over its own connections", async () => {
    const [a, b, c] = [await endpoint("a"), await endpoint("b"), await endpoint("c")];
    introduce(a, b, c);
    await Promise.all([a.connected("b", "c"), b.connected("a", "c"), c.connected("a", "b")]);
    expect(a.say("b", "from a")).toBe(true);
    expect(c.say("b", "from c", "bulk")).toBe(true);
    await b.until("two messages", () => b.received_.length === 2);
    expect(b.texts.sort()).toEqual(["a: from a", "c: from c"]);
    expect(b.received_.find(({ from }) => from === "c")?.channel).toBe("bulk");
    expect([a, b, c].flatMap((each) => each.warnings)).toEqual([]);
  });

  test("small and large messages on one connection arrive in order", async () => {
    const [a, b] = [await endpoint("a"), await endpoint("b")];
    introduce(a, b);
    await a.connected("b");
    const sizes = Array.from({ length: 600 }, (_, index) => (index % 50 === 7 ? 300_000 : index % 9 === 0 ? 20_000 : 1 + index));
    for (const [index, size] of sizes.entries()) {
      expect(a.transport.send("b", "main", filled(size, index & 255))).toBe(true);
      if (index % 60 === 0) {
        a.transport.flush();
        await turn();
      }
    }
    a.transport.flush();
    await b.until("all messages", () => b.received_.length === sizes.length);
    expect(b.received_.map(({ payload }) => payload.length)).toEqual(sizes);
    expect(b.received_.map(({ payload }) => payload.at(-1))).toEqual(sizes.map((_, index) => index & 255));
  });

  test("a released payload is freed, but only after the socket has written it", async () => {
    const [a, b] = [await endpoint("a"), await endpoint("b")];
    introduce(a, b);
    await a.connected("b");
    // More than the kernel accepts at once.
    const length = 32 * 1024 * 1024;
    const payload = filled(length, 7);
    a.transport.send("b", "bulk", payload);
    a.transport.free(payload);
    a.transport.flush();
    expect(payload.length).toBe(length);
    await b.until("the payload", () => b.received_.length === 1);
    expect(Buffer.compare(b.received_[0]?.payload ?? filled(0, 0), filled(length, 7))).toBe(0);
    // On Windows, a write can complete after its data has arrived.
    await expect
      .poll(() => {
        a.say("b", "the next flush");
        return payload.length;
      })
      .toBe(0);
  });

  test("a frame of the maximum size arrives, and a larger one is dropped with a warning", async () => {
    const maxFrameBytes = 24 * 1024 * 1024;
    const [a, b] = [await endpoint("a", { maxFrameBytes }), await endpoint("b", { maxFrameBytes })];
    introduce(a, b);
    await a.connected("b");
    expect(a.transport.send("b", "main", new Uint8Array(maxFrameBytes + 1))).toBe(false);
    expect(a.warnings).toEqual([
      `a message of ${maxFrameBytes + 1} bytes for b was dropped: the size must be 1 to ${maxFrameBytes} bytes (maxFrameBytes)`,
    ]);
    // It also exceeds the queue limit of bulk, and is sent because it is alone.
    expect(a.transport.send("b", "bulk", filled(maxFrameBytes, 9))).toBe(true);
    expect(a.transport.send("b", "bulk", filled(1, 9))).toBe(false);
    a.transport.flush();
    await b.until("the large frame", () => b.received_.length === 1);
    expect(b.received_[0]?.payload.length).toBe(maxFrameBytes);
    expect(b.received_[0]?.payload.every((byte) => byte === 9)).toBe(true);
  });

  test("nothing is sent before flush, and one flush of small frames is one write", async () => {
    const chunks: number[] = [];
    let received: () => void = () => undefined;
    const server = await rawServer(helloOf("b"), (chunk) => {
      chunks.push(chunk.length);
      received();
    });
    const a = await endpoint("a");
    a.transport.setPeers([{ name: "b", address: server.address }]);
    await a.connected("b");
    const arrived = new Promise<void>((resolve) => {
      received = resolve;
    });
    for (let count = 0; count < 200; count += 1) a.transport.send("b", "main", filled(100, count));
    // Anything sent would arrive while another connection makes a round trip.
    (await new RawClient(a.transport.port).connected()).socket.destroySoon();
    await turn();
    expect(chunks).toEqual([]);
    a.transport.flush();
    await deadline("the frames", arrived);
    expect(chunks).toEqual([200 * 108]);
  });

  test("read activity is reported once, and then reset", async () => {
    const [a, b] = [await endpoint("a"), await endpoint("b")];
    introduce(a, b);
    await Promise.all([a.connected("b"), b.connected("a")]);
    b.transport.takeReadActivity();
    expect(b.transport.takeReadActivity()).toBe(false);
    a.say("b", "x");
    await b.until("a message", () => b.received_.length === 1);
    expect(b.transport.takeReadActivity()).toBe(true);
    expect(b.transport.takeReadActivity()).toBe(false);
  });

  test("messages are rejected while there is no connection", async () => {
    const a = await endpoint("a");
    expect(a.say("nobody", "x")).toBe(false);
    a.transport.setPeers([{ name: "b", address: `127.0.0.1:${await freePort()}` }]);
    expect(a.say("b", "x")).toBe(false);
  });
});

describe("send queue limits", () => {
  test("unflushed frames count toward the limit, including their headers", async () => {
    const server = await rawServer(helloOf("b"));
    const a = await endpoint("a", { maxQueueBytes: { main: 1080, bulk: 1080 } });
    a.transport.setPeers([{ name: "b", address: server.address }]);
    await a.connected("b");
    const taken = Array.from({ length: 12 }, () => a.transport.send("b", "main", new Uint8Array(100)));
    expect(taken.filter((each) => each).length).toBe(10);
    expect(taken.indexOf(false)).toBe(10);
    a.transport.flush();
    expect(a.transport.send("b", "main", new Uint8Array(100))).toBe(true);
  });

  test("a peer that stops reading uses no more memory than its queue, and gets everything once it resumes", async () => {
    const decoder = new FrameDecoder();
    const seen: number[] = [];
    const server = await rawServer(helloOf("b"), (chunk) => {
      for (const payload of decoder.push(chunk)) seen.push(new DataView(payload.buffer).getUint32(0));
    });
    const main = 1024 * 1024;
    const a = await endpoint("a", { maxQueueBytes: { main, bulk: main }, receiptTimeoutMs: 600_000 });
    a.transport.setPeers([{ name: "b", address: server.address }]);
    await a.connected("b");
    const socket = await server.connection(0);
    socket.pause();
    let taken = 0;
    let refusedInARow = 0;
    // The system accepts some megabytes on both ends. After that, only the queue is left.
    for (let tries = 0; tries < 10_000 && refusedInARow < 200; tries += 1) {
      const payload = new Uint8Array(32 * 1024);
      new DataView(payload.buffer).setUint32(0, taken);
      if (a.transport.send("b", "main", payload)) {
        taken += 1;
        refusedInARow = 0;
      } else refusedInARow += 1;
      a.transport.flush();
      await turn();
    }
    expect(refusedInARow).toBe(200);
    // What the system may hold for the sockets (tcp_wmem and tcp_rmem), plus the queue.
    expect(taken * 32 * 1024).toBeLessThan(main + 32 * 1024 * 1024);
    const drained = new Promise<void>((resolve) => {
      socket.on("data", () => {
        if (seen.length === taken) resolve();
      });
    });
    socket.resume();
    await deadline("all frames", drained);
    expect(seen).toEqual(Array.from({ length: taken }, (_, index) => index));
    while (!a.say("b", "again")) await turn();
  });
});

describe("reconnecting", () => {
  test("both sides reconnect after a peer restarts", async () => {
    const port = await freePort();
    const a = await endpoint("a");
    const first = await endpoint("b", { listen: { host: "127.0.0.1", port } });
    introduce(a, first);
    await Promise.all([a.connected("b"), first.connected("a")]);
    await first.close();
    await a.until("the end", () => !a.open.has("b main") && !a.open.has("b bulk"));
    await a.until("a refusal by the system", () => a.closings.some((each) => each.refused));
    expect(a.closings.find((each) => each.refused)?.reason).toBe("connection refused (ECONNREFUSED)");
    expect(a.closings.find((each) => !each.refused)?.reason).toMatch(/closed the connection|ECONNRESET/);
    const second = await endpoint("b", { listen: { host: "127.0.0.1", port } }, helloOf("b", 2));
    introduce(a, second);
    await Promise.all([a.connected("b"), second.connected("a")]);
    a.say("b", "welcome back");
    await second.until("a message", () => second.received_.length === 1);
    expect(a.warnings).toEqual([]);
  });

  test("the backoff grows between attempts, and ends at once when the peer dials", async () => {
    const port = await freePort();
    const a = await endpoint("a", { minRetryMs: 1, maxRetryMs: 600_000 });
    a.transport.setPeers([{ name: "b", address: `127.0.0.1:${port}` }]);
    // After ten attempts, the next is at least half a second away, and the one after that a second.
    await a.until("ten tries", () => a.closings.filter((each) => each.link === "b main").length === 10);
    const b = await endpoint("b", { listen: { host: "127.0.0.1", port }, maxRetryMs: 600_000 });
    const triesBefore = a.closings.length;
    b.transport.setPeers([{ name: "a", address: a.address }]);
    await Promise.all([a.connected("b"), b.connected("a")]);
    expect(a.closings.length).toBeLessThanOrEqual(triesBefore + 2);
  });

  test("a peer that half-closes a connection is redialed", async () => {
    const server = await rawServer(helloOf("b"));
    const a = await endpoint("a");
    a.transport.setPeers([{ name: "b", address: server.address }]);
    await a.connected("b");
    (await server.connection(0)).end();
    await a.until("the end", () => a.closings.some((each) => each.link === "b main"));
    expect(a.closings[0]).toEqual({ link: "b main", reason: "it closed the connection", refused: false });
    await server.connection(1);
    await a.connected("b");
  });

  test("a restarted peer is redialed at once", async () => {
    const server = await rawServer(helloOf("b", 1));
    const a = await endpoint("a");
    a.transport.setPeers([{ name: "b", address: server.address }]);
    await a.connected("b");
    const again = new RawClient(a.transport.port);
    expect(await again.greet(helloOf("b", 2))).toMatchObject({ kind: "accepted" });
    await a.until("the end of the old connections", () => a.closings.length === 2);
    expect(a.closings[0]?.reason).toBe("b has restarted");
    await server.connection(1);
    again.destroy();
  });

  test("a second connection of the same peer replaces the first", async () => {
    const a = await endpoint("a");
    const [first, second] = [new RawClient(a.transport.port), new RawClient(a.transport.port)];
    expect(await first.greet(helloOf("b"))).toMatchObject({ kind: "accepted", hello: { name: "a" } });
    const bulk = new RawClient(a.transport.port);
    expect(await bulk.greet(helloOf("b"), "bulk")).toMatchObject({ kind: "accepted" });
    expect(await second.greet(helloOf("b", 2))).toMatchObject({ kind: "accepted" });
    await first.ended;
    expect([second.socket.destroyed, bulk.socket.destroyed]).toEqual([false, false]);
    for (const each of [second, bulk]) each.destroy();
  });
});

describe("peers", () => {
  test("setting the same list again changes nothing", async () => {
    const [a, b] = [await endpoint("a"), await endpoint("b")];
    introduce(a, b);
    await Promise.all([a.connected("b"), b.connected("a")]);
    for (let count = 0; count < 10; count += 1) introduce(a, b);
    a.say("b", "x");
    await b.until("a message", () => b.received_.length === 1);
    expect(a.openings.length + b.openings.length).toBe(4);
    expect([...a.closings, ...b.closings]).toEqual([]);
  });

  test("a new address is dialed and the old connection is closed, and a removed peer is disconnected", async () => {
    const [old, moved] = [await rawServer(helloOf("b", 1)), await rawServer(helloOf("b", 2))];
    const a = await endpoint("a");
    a.transport.setPeers([{ name: "b", address: old.address }]);
    await a.connected("b");
    const oldEnd = once(await old.connection(0), "close");
    a.transport.setPeers([{ name: "b", address: moved.address }]);
    expect(a.closings.map((each) => each.link)).toEqual(["b main", "b bulk"]);
    expect(a.say("b", "too early")).toBe(false);
    await deadline("the end of the old connection", oldEnd);
    await a.connected("b");
    const movedEnd = once(await moved.connection(0), "close");
    a.transport.setPeers([]);
    await deadline("the end of the new connection", movedEnd);
    expect(a.open.size).toBe(0);
    expect(a.say("b", "gone")).toBe(false);
  });

  test("peers can be set before the transport starts", async () => {
    const b = await endpoint("b");
    const a = new Endpoint(helloOf("a"));
    things.push(a);
    a.transport.setPeers([{ name: "b", address: b.address }]);
    await a.start();
    await a.connected("b");
  });

  test("an invalid address is reported as a failed connection", async () => {
    const a = await endpoint("a");
    a.transport.setPeers([{ name: "b", address: "nonsense" }]);
    await a.until("two tries", () => a.closings.length >= 4);
    expect(a.closings[0]).toEqual({ link: "b main", reason: 'its address "nonsense" is not host:port', refused: false });
  });
});

describe("rejected handshakes", () => {
  test("a node of another cluster is rejected, and both sides report it once", async () => {
    const [a, b] = [await endpoint("a"), await endpoint("b", {}, helloOf("b", 1, new Uint8Array(16).fill(2)))];
    a.transport.setPeers([{ name: "b", address: b.address }]);
    await a.until("four refusals", () => a.closings.length >= 4);
    expect(a.closings[0]).toEqual({
      link: "b main",
      reason: "it rejected this node: a belongs to another cluster",
      refused: false,
    });
    expect(a.openings).toEqual([]);
    expect(a.warnings).toEqual([
      `the connection to b at ${b.address} was dropped: it rejected this node: a belongs to another cluster`,
    ]);
    expect(b.warnings).toEqual(["a connection from 127.0.0.1 was refused: a is refused: a belongs to another cluster"]);
  });

  test("the caller can reject the handshake too", async () => {
    const b = await rawServer(helloOf("b", 1, new Uint8Array(16).fill(2)));
    const a = await endpoint("a");
    a.transport.setPeers([{ name: "b", address: b.address }]);
    await a.until("a refusal", () => a.closings.length > 0);
    expect(a.closings[0]?.reason).toBe("b belongs to another cluster");
    expect(a.openings).toEqual([]);
  });

  test("a different node at a peer's address is not mistaken for that peer", async () => {
    const c = await endpoint("c");
    const a = await endpoint("a");
    a.transport.setPeers([{ name: "b", address: c.address }]);
    await a.until("the end", () => a.closings.length > 0);
    expect(a.warnings).toEqual([
      `the connection to b at ${c.address} was dropped: it identifies itself as c: check the addresses of both nodes`,
    ]);
    expect(a.openings).toEqual([]);
  });
});

describe("listening and closing", () => {
  test("an address in use is reported in one clear sentence, and close still calls back", async () => {
    const a = await endpoint("a");
    const port = a.transport.port ?? 0;
    const late = await endpoint("late", { listen: { host: "127.0.0.1", port } });
    expect(late.isListening).toBe(false);
    expect(late.error?.message).toBe(
      `the address 127.0.0.1:${port} is in use by another process: stop that process, or choose another address to listen on`,
    );
    await late.close();
    expect(a.isListening).toBe(true);
  });

  test("listening on another machine's address fails", async () => {
    const a = await endpoint("a", { listen: { host: "192.0.2.1", port: 2380 }, insecure: true });
    expect(a.error?.message).toContain("this machine has no such address");
  });

  test("after close, the port is free, no callback fires, and no resource is left open", async () => {
    /** A closed handle leaves the list one turn after its end. */
    const resources = async (): Promise<string[]> => {
      for (let count = 0; count < 3; count += 1) await turn();
      return process.getActiveResourcesInfo().filter((each) => each.startsWith("TCP") || each === "GetAddrInfoReqWrap");
    };
    expect(await resources()).toEqual([]);
    const port = await freePort();
    for (let round = 1; round <= 3; round += 1) {
      const a = new Endpoint(helloOf("a", round), { listen: { host: "127.0.0.1", port } });
      const b = await new Endpoint(helloOf("b", round)).start();
      await a.start();
      expect(a.error).toBeNull();
      introduce(a, b);
      a.transport.setPeers([
        { name: "b", address: b.address },
        { name: "gone", address: `127.0.0.1:${await freePort()}` },
      ]);
      const stranger = await new RawClient(port).connected();
      await Promise.all([a.connected("b"), b.connected("a")]);
      a.transport.send("b", "main", new Uint8Array(5_000_000));
      a.transport.flush();
      const events = (): number => a.closings.length + a.warnings.length + a.openings.length;
      const closed = Promise.all([a.close(), a.close()]);
      const seen = events();
      await closed;
      expect(a.transport.port).toBeNull();
      await stranger.ended;
      await b.close();
      await a.close();
      expect(events()).toBe(seen);
    }
    expect(await resources()).toEqual([]);
  });

  test("close works before start, and during a DNS lookup", async () => {
    await new Endpoint(helloOf("never")).close();
    const hasty = new Endpoint(helloOf("a"), { listen: { host: "localhost", port: 0 } });
    hasty.transport.start(hasty);
    await hasty.close();
    expect(hasty.isListening).toBe(false);
    expect(hasty.transport.port).toBeNull();
  });

  test("closing inside a callback suppresses further callbacks", async () => {
    const [a, b] = [await endpoint("a"), await endpoint("b")];
    introduce(a, b);
    await a.connected("b");
    let closed: Promise<void> | null = null;
    b.onReceived = () => {
      closed ??= b.close();
    };
    for (let count = 0; count < 5; count += 1) a.transport.send("b", "main", new Uint8Array(10));
    a.transport.flush();
    await b.until("a message", () => b.received_.length > 0);
    await (closed ?? b.close());
    expect(b.received_.length).toBe(1);
  });
});
