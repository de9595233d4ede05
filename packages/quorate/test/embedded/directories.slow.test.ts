/** What an application sees when its data directory is deleted or cloned, and the documented way to fork a cluster. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { CLI, copyLiveDirectory, freePorts, Processes } from "@quorate/test-support";
import { type EmbeddedStore, openStore, type StoreOptions } from "quorate";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { recordingLogger } from "../client/warnings.js";

const processes = new Processes();
afterAll(() => processes.endAll());

async function open(options: StoreOptions): Promise<EmbeddedStore> {
  const store = await openStore({ segmentBytes: 1024 * 1024, logger: recordingLogger(), ...options });
  onTestFinished(() => store.close());
  return store;
}

test.each<Partial<StoreOptions>>([{}, { thread: true }, { shared: true }])(
  "with %o, a lock holder is told long before its TTL that the directory was deleted",
  async (placement) => {
    const directory = processes.folder();
    const store = await open({ ...placement, directory });
    const lock = await store.lock("job", { ttlMs: 600_000 });
    const lost = once(lock.signal, "abort");
    rmSync(directory, { recursive: true });
    await lost;
    expect(await store.failed).toMatch("was deleted, renamed or replaced");
    expect(store.readiness().ready).toBe(false);
    await expect(store.put("key", "value", { timeoutMs: 500 })).rejects.toThrow();
  },
);

test("a process that shares a deleted directory does not continue with an empty store", async () => {
  const directory = processes.folder();
  const owner = await open({ shared: true, directory });
  const other = await open({ shared: true, directory });
  rmSync(directory, { recursive: true });
  await owner.failed;
  await owner.close();
  expect(await other.failed).toMatch("was deleted, renamed or replaced");
  await other.close();
  expect(existsSync(directory)).toBe(false);
});

test.each<Partial<StoreOptions>>([{}, { thread: true }, { shared: true }])(
  "with %o, a copy that does not wait until it is ready logs why it cannot start, and rejects calls with that reason",
  async (placement) => {
    const root = processes.folder();
    const [liveAddress = "", peerAddress = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const common = { expect: 1, secret: "5f".repeat(32) };
    await open({ ...common, directory: join(root, "live"), discover: [liveAddress], peerAddress: liveAddress });
    const directory = join(root, "copy");
    copyLiveDirectory(join(root, "live"), directory);
    const logger = recordingLogger();
    const options = { ...common, ...placement, directory, discover: [peerAddress], peerAddress, logger };
    const copy = await open({ ...options, waitUntilReady: false });

    const message = expect.stringContaining("is a copy of a member's");
    const rejected = { status: "rejected", reason: { code: "failed", outcome: "not-executed", retry: "never", message } };
    const call = () => Promise.allSettled([copy.get("key"), copy.put("key", "value"), copy.lock("x"), copy.watch("key").next()]);
    expect(await call(), "calls that were waiting").toMatchObject([rejected, rejected, rejected, rejected]);
    expect(await call(), "later calls").toMatchObject([rejected, rejected, rejected, rejected]);
    expect(logger.lines).toContainEqual(expect.objectContaining({ level: "error", message }));
  },
);

test("cloned volumes refuse to start, and `quorate recover` turns one into a separate cluster", async () => {
  const root = processes.folder();
  const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`);
  const [liveAddresses, forkAddresses] = [addresses.slice(0, 3), addresses.slice(3)];
  const deploy = (name: string, discover: readonly string[]) =>
    discover.map((peerAddress, index) =>
      open({ directory: join(root, name, `${index}`), discover, peerAddress, secret: "5f".repeat(32), minVoters: 3 }),
    );
  const live = await Promise.all(deploy("live", liveAddresses));
  await live[0]?.put("key", "before");
  copyLiveDirectory(join(root, "live"), join(root, "clone"));
  await Promise.all(deploy("clone", forkAddresses).map((clone) => expect(clone).rejects.toThrow("is a copy of a member's")));

  const target = ["--name", "a", "--peer-address", forkAddresses[0] ?? "", "--to", join(root, "fork", "0"), "--yes"];
  execFileSync(process.execPath, [CLI, "recover", join(root, "clone", "0"), ...target], { stdio: "pipe" });
  const fork = await Promise.all(deploy("fork", forkAddresses));
  expect(await fork[2]?.get("key")).toBe("before");
  await fork[1]?.put("key", "forked");
  expect(await Promise.all(live.map((store) => store.get("key")))).toEqual(["before", "before", "before"]);
}, 90_000);
