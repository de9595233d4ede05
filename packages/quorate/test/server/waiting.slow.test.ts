/** A server that waits for the other initial members keeps retrying to publish its address. The retries must not leak. */
import { getEventListeners } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts, until } from "@quorate/test-support";
import { afterEach, expect, it, vi } from "vitest";
import { openServer } from "../../src/server/index.js";

const folder = mkdtempSync(join(tmpdir(), "quorate-waiting-"));

afterEach(() => {
  vi.restoreAllMocks();
  rmSync(folder, { recursive: true, force: true });
});

it("waiting for the cluster leaves no abort listener behind", async () => {
  const listens = vi.spyOn(AbortSignal.prototype, "addEventListener");
  const [own = 0, other = 0] = await freePorts(2);
  const cluster = [
    { name: "a", address: `127.0.0.1:${own}` },
    { name: "b", address: `127.0.0.1:${other}` },
  ];
  const server = await openServer({ name: "a", cluster, directory: join(folder, "a"), listenClient: "127.0.0.1:0" });
  try {
    await until(
      () => listens.mock.calls.length >= 3,
      () => "the second try",
    );
    for (const signal of new Set(listens.mock.contexts as AbortSignal[]))
      expect(getEventListeners(signal, "abort").length).toBeLessThanOrEqual(1);
  } finally {
    await server.close();
  }
});
