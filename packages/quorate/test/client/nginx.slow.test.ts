/** The client behind a real nginx, which gives each HTTP/2 stream a window of 64 KiB. Skipped if nginx is not installed. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, connect as dial } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Endpoint, RemoteChannel, Store, text } from "../../src/client/index.js";
import { openSingle } from "../server/single.js";

const HAS_NGINX = process.platform !== "win32" && spawnSync("nginx", ["-v"]).status === 0;
const PATIENT = { timeoutMs: 100_000 };
const WINDOW_BYTES = 64 * 1024;
const ROUND_TRIP_MS = 80;

/** Returns the path of the socket that nginx will listen on. */
function startNginx(upstreamPort: number): string {
  const directory = mkdtempSync(join(tmpdir(), "quorate-nginx-"));
  const path = join(directory, "socket");
  const temporaryPaths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);
  writeFileSync(
    join(directory, "nginx.conf"),
    `daemon off; master_process off; pid pid; error_log stderr;
    events {}
    http {
      access_log off; ${temporaryPaths.join(" ")}
      server { listen unix:${path} http2; location / { grpc_pass 127.0.0.1:${upstreamPort}; } }
    }`,
  );
  const nginx = spawn("nginx", ["-p", directory, "-c", "nginx.conf"], { stdio: ["ignore", "ignore", "inherit"] });
  const exited = once(nginx, "exit");
  onTestFinished(async () => {
    nginx.kill("SIGKILL");
    await exited;
    rmSync(directory, { recursive: true });
  });
  return path;
}

/** Delays the client's data by a round trip, and records the most that was in flight. */
async function distantLink(target: string) {
  const link = { path: `${target}-link`, peakBytes: 0 };
  let bytes = 0;
  const server = createServer((near) => {
    const far = dial(target).on("error", () => near.destroy());
    far.pipe(near).on("error", () => far.destroy());
    near.on("data", (data) => {
      bytes += data.length;
      link.peakBytes = Math.max(link.peakBytes, bytes);
      setTimeout(() => {
        bytes -= data.length;
        far.write(data);
      }, ROUND_TRIP_MS);
    });
  });
  await once(server.listen(link.path), "listening");
  onTestFinished(() => void server.close());
  return link;
}

test.skipIf(!HAS_NGINX)("large puts are uploaded concurrently, and a lease grant does not wait for them", async () => {
  const { port, close } = await openSingle(true, { electionTimeoutMs: 1000 });
  onTestFinished(close);
  const link = await distantLink(startNginx(port));
  await using store = Store.over(new RemoteChannel([new Endpoint("nginx", { openSocket: async () => dial(link.path) })]), text);
  await store.revision(PATIENT);

  const values = Array.from({ length: 30 }, (_, index) => `${index}`.padEnd(500_000, `-${index}`));
  let stored = 0;
  const puts = values.map((value, index) => store.put(`k${index}`, value, PATIENT).then(() => (stored += 1)));
  await puts[0];
  await store.lease(PATIENT);
  expect(stored).toBeLessThan(values.length);
  await Promise.all(puts);

  expect(link.peakBytes).toBeGreaterThan(4 * WINDOW_BYTES);
  const matches = await Promise.all(values.map(async (value, index) => (await store.get(`k${index}`, PATIENT)) === value));
  expect(matches).not.toContain(false);
});
