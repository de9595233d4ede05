/** This is a quick test so that CI runs it on Node.js 20, which interleaves the frames of concurrent streams. */
import { expect, test } from "vitest";
import { RemoteChannel } from "../../src/client/index.js";
import { mockServer, succeed } from "./mock-server.js";

const SIZES = [10, 16_000, 20_000, 100_000, 270_000, 400_000];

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
  const write = (bytes: number, index: number) =>
    channel.unary(`/${index}`, new Uint8Array(bytes), { timeoutMs: 60_000, isWrite: true });

  for (const sizes of SIZES.flatMap((first) => SIZES.map((second) => [first, second]))) {
    await Promise.all(sizes.map(write));
    expect(arrived.splice(0), `${sizes.join(" and ")} bytes`).toEqual(["/0", "/1"]);
  }
});
