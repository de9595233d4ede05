// Checks that every runtime reaches the same verdicts on certificates, and explains the same TLS failures, in real handshakes with
// this process: `npm run suite -- certificates [--only bun,deno]`.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { Agent, get } from "node:https";
import { createServer } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { createServer as createSecureServer } from "node:tls";
import { parseArgs } from "node:util";
import { CertificateFolder, certificateCases } from "@quorate/test-support";
import { chosen, LIMIT_MS, ROOT, RUNTIMES } from "../../tools/user-project.mjs";

/** The numbers of RFC 8446, section 6. @type {readonly [number, RegExp][]} */
const ALERTS = [
  [40, /aborted the TLS handshake/],
  [42, /rejected this side's certificate/],
  [43, /rejected this side's certificate/],
  [45, /this side's certificate has expired/],
  [46, /rejected this side's certificate/],
  [48, /rejected this side's certificate/],
  [70, /does not support TLS 1.2/],
  [116, /requires a client certificate/],
];
/** Any other error would only show that the test is broken. */
const REFUSAL = /certificate|constraint|subtree|TLS failed/;
const ROLES = /** @type {const} */ (["client", "peer"]);
const VERSIONS = /** @type {const} */ (["TLSv1.3", "TLSv1.2"]);
const NOT_FOUND = "HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n";
const LOOPBACK = "127.0.0.1";

const { values } = parseArgs({ options: { only: { type: "string" } } });
const runtimes = chosen("--only", values.only, Object.keys(RUNTIMES));
if (process.platform !== "linux" || process.arch !== "x64") {
  console.log("skipped: this suite installs programs for Linux on x64");
  process.exit(0);
}

const folder = new CertificateFolder();
process.on("exit", () => folder.remove());
const cases = certificateCases(folder);
const judges = folder.authority("judges");
const own = judges.issue("judge");
const counts = { passed: 0, failed: 0, resumed: 0 };

/** @param {string} label @param {string | null} verdict @param {RegExp | null} expected */
function check(label, verdict, expected) {
  const passed = expected === null ? verdict === null : expected.test(verdict ?? "");
  counts[passed ? "passed" : "failed"] += 1;
  if (!passed) console.log(`FAILED  ${label}: expected ${expected ?? "admission"}, but got ${verdict ?? "admission"}`);
}

/** @param {readonly string[]} words */
function startJudge([command = "", ...args]) {
  // An untrusted CA of the cases is among the runtime's defaults, which a CA file must replace.
  const extra = join(folder.path, "other.crt");
  const env = {
    ...process.env,
    NO_COLOR: "1",
    DENO_NO_UPDATE_CHECK: "1",
    DO_NOT_TRACK: "1",
    DENO_CERT: extra,
    NODE_EXTRA_CA_CERTS: extra,
    // This must not disable any check.
    NODE_TLS_REJECT_UNAUTHORIZED: "0",
    NODE_NO_WARNINGS: "1",
  };
  const child = spawn(command, [...args, join(ROOT, "test/environments/certificates/judge.mjs")], {
    env,
    stdio: ["pipe", "pipe", "inherit"],
    timeout: LIMIT_MS,
  });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const next = async () => /** @type {string | null} */ (JSON.parse(String((await lines.next()).value)));
  /** @param {string} action @param {object} target */
  const ask = (action, target) => {
    child.stdin.write(`${JSON.stringify({ action, ...target })}\n`);
    return next();
  };
  return { ask, next, stop: () => child.stdin.end() };
}

/**
 * Returns a function that calls the judge, and resolves with its verdict. Like any `https.Agent`, the caller offers its last session.
 * @param {ReturnType<typeof startJudge>} judge @param {import("node:tls").SecureContextOptions} options
 */
function callerOf(judge, options) {
  const agent = new Agent({ ...options, rejectUnauthorized: false });
  /** @param {string} action @param {object} [files] */
  return async (action, files) => {
    const port = Number(await judge.ask(action, { files }));
    const request = get({ host: LOOPBACK, port, agent }, (response) => response.resume()).on("error", () => undefined);
    const [socket] = /** @type {[import("node:tls").TLSSocket]} */ (await once(request, "socket"));
    socket.once("secureConnect", () => (counts.resumed += Number(socket.isSessionReused())));
    await new Promise((resolve) => socket.once("close", resolve));
    return judge.next();
  };
}

/** @param {import("node:net").Server} server */
async function listen(server) {
  await once(server.listen(0, LOOPBACK), "listening");
  return /** @type {import("node:net").AddressInfo} */ (server.address()).port;
}

/**
 * @param {string} runtime @param {ReturnType<typeof startJudge>} judge @param {import("@quorate/test-support").CertificateCase} each
 * @param {import("node:tls").SecureVersion} maxVersion
 */
async function checkCertificate(runtime, judge, each, maxVersion) {
  const label = `${runtime}, ${maxVersion}: ${each.title}`;
  const files = { ...own, trustedCaFile: each.trustedCaFile };
  const options = {
    cert: readFileSync(each.certFile),
    key: readFileSync(each.keyFile),
    maxVersion,
    ciphers: "DEFAULT@SECLEVEL=0",
  };
  const reason = (runtime === "node" ? undefined : each.reason) ?? REFUSAL;
  const admitted = each.refusedOn?.includes(runtime) === true ? [] : each.admitted;
  for (const role of ROLES) {
    const call = callerOf(judge, options);
    const expected = admitted.includes(role) ? null : reason;
    check(`${label}, as a ${role}`, await call(role, files), expected);
    check(`${label}, as a ${role} that resumes`, await call("again"), expected);
  }
  const server = createSecureServer(options, (socket) =>
    socket
      .on("error", () => undefined)
      .resume()
      .end(NOT_FOUND),
  );
  const target = { files, host: each.host, port: await listen(server) };
  // The second connection would also reveal a resumed session that skips the checks.
  const actions = ["clientDials", "memberDials"];
  // The console also trusts NODE_EXTRA_CA_CERTS. It loads all public CAs, which is too slow to repeat for each TLS version.
  if (maxVersion === "TLSv1.3" && each.hasNoRoot !== true && each.title !== "another CA") actions.push("consoleDials");
  for (const action of actions)
    check(`${label}, when ${action}`, await judge.ask(action, target), admitted.includes("server") ? null : REFUSAL);
  server.close();
  if (admitted.includes("peer")) check(`${label}, as a member's own`, await judge.ask("start", { files: each }), null);
}

/**
 * Follows one caller's session while the judge's files change.
 * @param {string} runtime @param {ReturnType<typeof startJudge>} judge @param {(typeof ROLES)[number]} role
 * @param {import("node:tls").SecureVersion} maxVersion
 */
async function checkSession(runtime, judge, role, maxVersion) {
  const [ours, other] = [folder.authority("ours"), folder.authority("unrelated")];
  const files = { ...judges.issue("reloaded"), trustedCaFile: folder.join("changing.crt", other.certFile) };
  const trust = (/** @type {{ certFile: string }[]} */ ...all) =>
    folder.join("changing.crt", ...all.map((each) => each.certFile));
  const { certFile, keyFile } = ours.issue("caller", { names: "DNS:app.other.test" });
  const call = callerOf(judge, { cert: readFileSync(certFile), key: readFileSync(keyFile), maxVersion });
  /** @param {string} step @param {RegExp | null} expected */
  const expect = async (step, expected, action = "again") =>
    check(`${runtime}, ${maxVersion}: a ${role}'s session ${step}`, await call(action, files), expected);

  await expect("before its CA is trusted", REFUSAL, role);
  trust(other, ours);
  // The server cannot decline the session, so it must make the caller discard it.
  if (runtime === "deno") await expect("that was never verified", /must reconnect with a full handshake/);
  await expect("once its CA is trusted", null);
  judges.issue("reloaded");
  await expect("after the server's certificate was renewed", null);
  trust(ours);
  await expect("after another CA was removed", null);
  await expect("on a port that was opened again", null, role);
  trust(ours.reissue("constrained", { permittedDomain: "team.test" }));
  for (const step of ["after its CA was constrained", "in a full handshake", "that was refused"]) await expect(step, REFUSAL);
  trust(ours);
  await expect("after the constraint was lifted", null);
  trust(other);
  await expect("after its CA was removed", REFUSAL);
}

/**
 * Follows the sessions of two peers while the client port starts and stops trusting their CA.
 * @param {string} runtime @param {ReturnType<typeof startJudge>} judge @param {import("node:tls").SecureVersion} maxVersion
 */
async function checkSharedCa(runtime, judge, maxVersion) {
  const [members, clients] = [folder.authority("members"), folder.authority("clients")];
  for (const [title, peer, refusal] of /** @type {const} */ ([
    ["with both usages", members.issue("stated"), null],
    ["without a usage", members.issue("unstated", { extendedKeyUsage: null }), /states no extended key usage/],
  ])) {
    const files = { ...own, trustedCaFile: members.certFile, clientCaFile: folder.join("client-port.crt", clients.certFile) };
    const options = { cert: readFileSync(peer.certFile), key: readFileSync(peer.keyFile), maxVersion };
    const call = callerOf(judge, options);
    const label = `${runtime}, ${maxVersion}: a peer ${title}`;
    check(`${label}, with two CAs`, await call("peer", files), null);
    folder.join("client-port.crt", clients.certFile, members.certFile);
    check(`${label}, once the CA is shared`, await call("again"), refusal);
    check(`${label}, when it resumes`, await call("again"), refusal);
    const server = createSecureServer(options, (socket) => socket.on("error", () => undefined).end(NOT_FOUND));
    const target = { files, host: LOOPBACK, port: await listen(server) };
    check(`${label}, when it is dialed`, await judge.ask("memberDials", target), refusal);
    server.close();
    folder.join("client-port.crt", clients.certFile);
    check(`${label}, once the CAs are separate again`, await call("again"), null);
  }
}

/** @param {string} runtime @param {ReturnType<typeof startJudge>} judge @param {number} alert @param {RegExp} expected */
async function checkAlert(runtime, judge, alert, expected) {
  const record = Uint8Array.of(21, 3, 3, 0, 2, 2, alert);
  const server = createServer((socket) => socket.on("error", () => undefined).once("data", () => socket.end(record)));
  const target = { files: own, host: LOOPBACK, port: await listen(server) };
  check(`${runtime}: alert ${alert}`, await judge.ask("clientDials", target), expected);
  server.close();
}

for (const [runtime, command] of Object.entries(RUNTIMES).filter(([name]) => runtimes.includes(name))) {
  const judge = startJudge(command());
  const { failed, resumed } = counts;
  for (const each of cases) {
    await checkCertificate(runtime, judge, each, "TLSv1.3");
    // In TLS 1.2, this process cannot serve with some key usages.
    if (!each.title.includes("keyUsage")) await checkCertificate(runtime, judge, each, "TLSv1.2");
  }
  for (const role of ROLES) for (const version of VERSIONS) await checkSession(runtime, judge, role, version);
  for (const version of VERSIONS) await checkSharedCa(runtime, judge, version);
  // Without resumed sessions, the checks above would prove nothing about them. The other runtimes must not resume at all.
  const sessions = counts.resumed - resumed;
  check(`${runtime}: resumed sessions`, String(sessions), runtime === "deno" ? /^[1-9]/ : /^0$/);
  for (const [alert, expected] of ALERTS) await checkAlert(runtime, judge, alert, expected);
  judge.stop();
  if (counts.failed === failed)
    console.log(`ok      ${runtime}: ${cases.length} certificates, ${sessions} resumed sessions and ${ALERTS.length} alerts`);
}
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exitCode = counts.failed === 0 ? 0 : 1;
