/** Receipts detect dead connections that the operating system has not noticed, without dropping healthy ones. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { joinFrames } from "../../src/platform/tcp/frames.js";
import { encodeReceipt, ReceiptWatch } from "../../src/platform/tcp/receipts.js";
import { Endpoint, helloOf, RawClient, SwallowingProxy } from "./tcp-world.js";

describe("a monitored connection", () => {
  let silences: number[] = [];
  let watch: ReceiptWatch;

  beforeEach(() => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setImmediate", "clearImmediate", "performance"] });
    silences = [];
    watch = new ReceiptWatch(2000, (silence) => silences.push(silence));
  });
  afterEach(() => {
    watch.stop();
    vi.useRealTimers();
  });

  test("is dropped if nothing is acknowledged within the timeout, even after a single write", () => {
    watch.wrote(100);
    vi.advanceTimersByTime(1999);
    expect(silences).toEqual([]);
    vi.advanceTimersByTime(2);
    expect(silences.length).toBe(1);
  });

  test("stays open indefinitely while nothing is in flight", () => {
    watch.wrote(100);
    expect(watch.take(encodeReceipt(100))).toBeNull();
    vi.advanceTimersByTime(3_600_000);
    watch.wrote(50);
    vi.advanceTimersByTime(1900);
    expect(silences).toEqual([]);
    expect(watch.take(encodeReceipt(150))).toBeNull();
    vi.advanceTimersByTime(3_600_000);
    expect(silences).toEqual([]);
  });

  test("stays open while it makes progress, however slowly", () => {
    watch.wrote(1_000_000);
    for (let confirmed = 1000; confirmed <= 20_000; confirmed += 1000) {
      vi.advanceTimersByTime(1500);
      expect(watch.take(encodeReceipt(confirmed))).toBeNull();
    }
    expect(silences).toEqual([]);
    vi.advanceTimersByTime(2001);
    expect(silences.length).toBe(1);
  });

  test("reports progress only for a receipt that ends within a write", () => {
    const progressed = vi.fn<() => void>();
    watch = new ReceiptWatch(2000, () => undefined, progressed);
    for (const bytes of [100, 100, 1000]) watch.wrote(bytes);
    const counts = [100, 200, 700, 1200].map((confirmed) => watch.take(encodeReceipt(confirmed)) ?? progressed.mock.calls.length);
    expect(counts).toEqual([0, 0, 1, 1]);
  });

  test("survives a pause of this process if receipts arrived during the pause", () => {
    watch.wrote(100);
    setTimeout(() => setImmediate(() => watch.take(encodeReceipt(100))), 1999);
    vi.advanceTimersByTime(10_000);
    expect(silences).toEqual([]);
  });

  test("gets more time if this process is lagging, because its peer may be too", () => {
    const now = performance.now.bind(performance);
    let late = 0;
    vi.spyOn(performance, "now").mockImplementation(() => now() + late);
    watch.wrote(100);
    setTimeout(() => {
      late = 3000;
    }, 1999);
    vi.advanceTimersByTime(4500);
    expect(silences).toEqual([]);
    // It had three more seconds, as many as this process was late.
    vi.advanceTimersByTime(600);
    expect(silences.length).toBe(1);
  });

  test("is dropped eventually, even if every timer of this process fires late", () => {
    const now = performance.now.bind(performance);
    const set = setTimeout;
    vi.spyOn(globalThis, "setTimeout").mockImplementation(((callback: () => void, milliseconds: number) =>
      set(callback, milliseconds + 20)) as typeof setTimeout);
    const begun = now();
    watch.wrote(100);
    while (silences.length === 0 && now() - begun < 60_000) vi.advanceTimersByTime(10);
    expect(now() - begun).toBeLessThan(2200);
  });

  test("explains why a receipt is invalid", () => {
    watch.wrote(100);
    expect(watch.take(encodeReceipt(60).subarray(0, 3))).toBeNull();
    expect(watch.take(encodeReceipt(60).subarray(3))).toBeNull();
    expect(watch.take(encodeReceipt(60))).toBe("it acknowledged 60 bytes, but had already acknowledged 60 of the 100 bytes sent");
    for (const [receipt, number] of [
      [encodeReceipt(101), "101"],
      [new Uint8Array(8).fill(255), "18446744073709552000"],
    ] as const)
      expect(new ReceiptWatch(2000, () => undefined).take(receipt)).toBe(
        `it acknowledged ${number} bytes, but had already acknowledged 0 of the 0 bytes sent`,
      );
  });
});

describe("between nodes", () => {
  const things: { close(): Promise<void> | void }[] = [];
  const keep = <Thing extends { close(): Promise<void> | void }>(thing: Thing): Thing => {
    things.push(thing);
    return thing;
  };
  afterEach(async () => {
    await Promise.all(things.splice(0).map(async (thing) => thing.close()));
  });

  test("a connection that drops everything is replaced, although its peer still sends", async () => {
    const [a, b] = [
      await keep(new Endpoint(helloOf("a"), { receiptTimeoutMs: 500 })).start(),
      await keep(new Endpoint(helloOf("b"), { receiptTimeoutMs: 1000 })).start(),
    ];
    const proxy = await keep(new SwallowingProxy(b.transport.port)).listen();
    a.transport.setPeers([{ name: "b", address: proxy.address }]);
    b.transport.setPeers([{ name: "a", address: a.address }]);
    await Promise.all([a.connected("b"), b.connected("a")]);
    proxy.swallow();
    const chatter = setInterval(() => b.say("a", "still here"), 20);
    things.push({ close: () => clearInterval(chatter) });
    a.say("b", "lost");
    await a.until("the end of the dead connection", () => a.closings.length > 0);
    expect(a.closings).toEqual([
      {
        link: "b main",
        reason: expect.stringMatching(/^it has not acknowledged any data for \d+ ms$/),
        refused: false,
      },
    ]);
    await a.connected("b");
    a.say("b", "found");
    await b.until("a message", () => b.received_.length > 0);
    expect(b.texts).toEqual(["a: found"]);
  });

  test("both ends learn that a payload is still arriving", async () => {
    const [a, b] = [await keep(new Endpoint(helloOf("a"))).start(), await keep(new Endpoint(helloOf("b"))).start()];
    // Passes the handshake and the start of the payload.
    const proxy = createServer((near) => {
      const far = connect({ host: "127.0.0.1", port: b.transport.port ?? 0 });
      let left = 5000;
      near.on("data", (data: Buffer) => {
        far.write(data.subarray(0, left));
        left = Math.max(0, left - data.length);
      });
      far.pipe(near);
      for (const socket of [near, far]) keep({ close: () => void socket.destroy() });
      for (const socket of [near, far]) socket.on("error", () => undefined);
    }).listen(0, "127.0.0.1");
    keep({ close: () => void proxy.close() });
    await once(proxy, "listening");
    a.transport.setPeers([{ name: "b", address: `127.0.0.1:${(proxy.address() as AddressInfo).port}` }]);
    await a.connected("b");
    a.say("b", "x".repeat(10_000));
    await a.until("progress", () => a.progress.size > 0);
    expect([[...a.progress], [...b.progress], b.texts]).toEqual([["b outbound"], ["a inbound"], []]);
    expect([a.progressBytes, b.progressBytes > 4000, b.progressBytes < 5000]).toEqual([0, true, true]);
  });

  test("a receipt counts the bytes since the handshake", async () => {
    const a = await keep(new Endpoint(helloOf("a"))).start();
    const frame = joinFrames([Uint8Array.of(0)])[0] ?? new Uint8Array();
    const client = new RawClient(a.transport.port);
    expect(await client.greet(helloOf("b"))).toMatchObject({ kind: "accepted" });
    const { length } = client.bytes;
    client.socket.write(frame);
    await client.until(() => client.bytes.length > length);
    expect(Array.from(client.bytes.subarray(length))).toEqual(Array.from(encodeReceipt(frame.length)));
    client.destroy();
  });
});
