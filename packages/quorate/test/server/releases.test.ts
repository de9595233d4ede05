/** A release passes other clients' queued writes, but gets no priority over those of its own client. */
import { expect, onTestFinished, test, vi } from "vitest";
import { Lane } from "../../src/api/lanes.js";
import { UnsettledWrites } from "../../src/client/calls/unsettled-writes.js";
import { RemoteChannel, Store, text } from "../../src/client/index.js";
import { LocalChannel } from "../../src/embedded/local-channel.js";
import { CommandKind } from "../../src/store/index.js";
import { openSingle } from "./single.js";

async function setUp(kind: string) {
  const { server, close } = await openSingle();
  const store = Store.over(kind === "local" ? new LocalChannel(server.routes) : RemoteChannel.to([server.clientAddress]), text);
  onTestFinished(() => store.close().then(close));
  await store.put("a", "0");
  const original = server.node.propose.bind(server.node);
  const propose = vi.spyOn(server.node, "propose");
  const lanesOf = (wanted: CommandKind) =>
    propose.mock.calls.filter(([command]) => command[0] === CommandKind[wanted]).map(([, options]) => options?.caller);
  return { store, propose, original, lanesOf };
}

test.each(["local", "remote"])("releases and completion records of a %s client have a lane of their own", async (kind) => {
  const { store, lanesOf } = await setUp(kind);
  await store.lock("lock", () => store.put("a", "1"));
  await store.once("once", () => undefined);
  expect(lanesOf("txn").slice(0, 4)).toEqual(["", Lane.releases, "", Lane.releases]);
  await (await store.lease()).release();
  expect(lanesOf("leaseRevoke")).toEqual([Lane.releases]);
});

test.each(["pending", "aborted"])("a release gets no priority while an unawaited put is %s", async (state) => {
  const { store, propose, original, lanesOf } = await setUp("remote");
  const lock = await store.lock("lock");
  let proceed = (): void => undefined;
  const queued = new Promise<void>((resolve) => (proceed = resolve));
  propose.mockImplementation(async (command, options) => {
    if (command[0] === CommandKind.put) await queued;
    return original(command, options);
  });
  const abort = new AbortController();
  const put = store.put("a", "1", { signal: abort.signal }).catch(() => undefined);
  await expect.poll(() => lanesOf("put")).toHaveLength(1);
  if (state === "aborted") {
    abort.abort();
    await put;
  }
  await lock.release();
  proceed();
  expect(lanesOf("txn").at(-1)).toBe("");
});

test("a retried release waits only for the writes that came before it", () => {
  const writes = new UnsettledWrites();
  const [earlier, release] = [writes.add(), writes.add(), writes.add()];
  expect(writes.isOldest(release, 0)).toBe(false);
  writes.remove(earlier);
  expect(writes.isOldest(release, 0)).toBe(true);
  writes.doubt(0);
  expect([writes.isOldest(release, 6999), writes.isOldest(release, 7000)]).toEqual([false, true]);
});
