// Runs h2spec, the conformance suite for HTTP/2 and HPACK, against the client port's transport: `npm run suite -- h2spec`. Builds
// h2spec once with Go, in the user's cache folder.
import { spawn } from "node:child_process";
import { createServer } from "node:net";
import { Connection, PreparedHeaders } from "../../../packages/quorate/dist/transport/index.js";
import { buildGoProgramOrSkip } from "../../tools/go-program.mjs";

const program = buildGoProgramOrSkip({
  name: "h2spec",
  package: "github.com/summerwind/h2spec/cmd/h2spec",
  module: "github.com/summerwind/h2spec",
  version: "2.2.1+incompatible",
});

const headers = new PreparedHeaders([{ name: ":status", value: "200" }]);
const trailers = new PreparedHeaders([{ name: "x-end", value: "yes" }]);
const body = Buffer.from("some data, so that flow control has something to hold back");

const server = createServer((socket) => {
  const listener = {
    head: () => null,
    /** @param {import("../../../packages/quorate/dist/transport/index.js").Stream} stream */
    request: (stream) => {
      const halfClosed = () => stream.respondWhole(headers, Buffer.alloc(0), body, body.length, trailers);
      stream.listener = { data: () => {}, halfClosed, drained: () => {}, closed: () => {} };
    },
    closed: () => {},
  };
  new Connection(socket, listener, {
    maxConcurrentStreams: 100,
    streamWindowBytes: 1024 * 1024,
    connectionWindowBytes: 16 * 1024 * 1024,
    idleMs: 60_000,
    pingTimeoutMs: 20_000,
  });
});
await new Promise((resolve) => server.listen(0, "127.0.0.1", () => resolve(null)));
const address = server.address();
if (address === null || typeof address === "string") throw new Error("no port");

// Its last line is like "145 tests, 145 passed, 0 skipped, 0 failed". A skipped one is a failure here: nothing it needs is missing.
const child = spawn(program, ["-h", "127.0.0.1", "-p", String(address.port), "-o", "10"], {
  stdio: ["ignore", "pipe", "inherit"],
});
let text = "";
child.stdout.setEncoding("utf8").on("data", (chunk) => {
  text += chunk;
});
await new Promise((resolve) => child.once("close", resolve));
server.close();
console.log(text.trim());
const [, tests = 0, passed = 0] = (/(\d+) tests, (\d+) passed/.exec(text) ?? []).map(Number);
const failed = tests === 0 ? 1 : tests - passed;
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
