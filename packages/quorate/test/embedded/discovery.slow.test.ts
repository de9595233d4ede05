/** `shared` and `thread` together with `discover`. */
import { freePorts, Processes, until } from "@quorate/test-support";
import { type EmbeddedStore, openStore } from "quorate";
import { afterAll, expect, test } from "vitest";

const processes = new Processes();
afterAll(() => processes.endAll());

test.concurrent.each([
  ["in the main thread", false],
  ["in a worker thread", true],
])("a member %s keeps its vote until its last process closes", async (_where, thread) => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const directories = addresses.map(() => processes.folder());
  let isResolvable = false;
  const discover = async (): Promise<string[]> => {
    if (!isResolvable) throw new Error("the registry is down");
    return addresses;
  };
  const messages: string[] = [];
  const log = (_: object, message: string): void => void messages.push(message);
  const common = { discover, expect: 3, secret: "a secret that only this test knows", name: "app", segmentBytes: 1024 * 1024 };
  const open = (index: number, options: object = {}): Promise<EmbeddedStore> =>
    openStore({
      ...common,
      peerAddress: addresses[index] ?? "",
      directory: directories[index] ?? "",
      waitUntilReady: false,
      ...options,
    });
  const placement = { shared: true, thread, logger: { debug: log, info: log, warn: log, error: log } };

  await using owner = await open(0, placement);
  await using successor = await open(0, placement);
  await until(
    () => successor.readiness().reason?.includes("the registry is down") === true,
    () => `the lookup's error, not: ${successor.readiness().reason}`,
  );
  expect(() => successor.node).toThrow("has not started yet");

  isResolvable = true;
  await using b = await open(1);
  await using c = await open(2);
  await Promise.all([owner.ready, successor.ready, b.ready, c.ready]);
  const lock = await successor.lock("job");
  const { id, configuration } = successor.node.status();

  await owner.close();
  await successor.put("a", "1");
  lock.check();
  expect(b.node.status().configuration.index).toBe(configuration.index);
  expect(b.node.status().voters).toContain(id);
  expect(messages).toContainEqual(expect.stringContaining("has taken over"));

  await until(
    () => successor.readiness().ready,
    () => "the successor to be ready",
  );
  await successor.close();
  await until(
    () => !b.node.status().voters.includes(id),
    () => "the member to give up its vote",
    10_000,
  );
});
