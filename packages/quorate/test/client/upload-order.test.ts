/** These are quick tests so that CI runs them on Node.js 20, which interleaves the frames of concurrent streams. */
import { expect, test } from "vitest";
import { RemoteChannel } from "../../src/client/index.js";
import { mockServer, succeed } from "./mock-server.js";

const SIZES = [10, 16_000, 20_000, 100_000, 270_000, 400_000];
const WRITE = { timeoutMs: 60_000, isWrite: true };

test("concurrent writes of any size arrive in call order", async ({ onTestFinished }) => {
  const arrived: unknown[] = [];
  const server = await mockServer((stream, headers) =>
    stream.once("end", () => {
      arrived.push(headers[":path"]);
      succeed(stream, headers);
    }),
  );
  const channel = RemoteChannel.to([server.address]);
  onTestFinished(() => channel.close());
  const write = (bytes: number, index: number) => channel.unary(`/${index}`, new Uint8Array(bytes), WRITE);

  for (const sizes of SIZES.flatMap((first) => SIZES.map((second) => [first, second]))) {
    await Promise.all(sizes.map(write));
    expect(arrived.splice(0), `${sizes.join(" and ")} bytes`).toEqual(["/0", "/1"]);
  }
});

test("a write follows an upload that the server has reset", async ({ onTestFinished }) => {
  const server = await mockServer((stream, headers) => {
    // Unread, the upload exhausts its flow-control window, and can never finish.
    if (headers[":path"] === "/large") stream.pause().session?.ping(() => stream.close());
    else stream.once("end", () => succeed(stream, headers));
  });
  const channel = RemoteChannel.to([server.address]);
  onTestFinished(() => channel.close());
  await channel.unary("/first", new Uint8Array(10), WRITE);
  void channel.unary("/large", new Uint8Array(200_000), { ...WRITE, timeoutMs: 100_000 }).catch(() => undefined);
  await expect(channel.unary("/small", new Uint8Array(10), WRITE)).resolves.toBeDefined();
});
