// Runs the test suites of etcd's client libraries against three Quorate servers, and against etcd if it is installed: `npm run
// suite -- clients [--only node,python,rust]`. Downloads the clients from GitHub, PyPI and crates.io into the user's cache
// folder. Their tests expect port 2379 and stop servers by name, so each run gets its own network and PID namespaces.
import { spawnSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { CLI } from "@quorate/test-support";

const NODE_CLIENT = "1.1.2";
const NODE_COMMIT = "a974833ddcc5648cc0a24fcf6854657fdf7a4d5b";
/** The version that the client locks does not start on Node.js 26. */
const MOCHA = "mocha@12.0.3";
/** @grpc/grpc-js sends an IP address as the TLS server name, which Node.js 26 refuses. */
const WITH_SERVER_NAME = `const http2 = require("node:http2");
const { connect } = http2;
http2.connect = (authority, options) => connect(authority, { ...options, servername: "etcd0.localhost" });
`;
const PYTHON_CLIENT = "0.12.0";
const RUST_CLIENT = "0.19.0";
// The client needs these old versions of protobuf and tenacity.
const PYTHON_PACKAGES =
  "protobuf==3.20.3 grpcio==1.86.1 tenacity==6.3.1 six==1.17.0 pytest==9.2.0 mock==5.2.0 hypothesis==6.179.0".split(" ");
/** The tests share a fixture between generated inputs, which hypothesis now refuses by default. */
const PYTHON_SETTINGS = `from hypothesis import HealthCheck, settings
settings.register_profile("shared", suppress_health_check=[HealthCheck.function_scoped_fixture])
settings.load_profile("shared")
`;
const cache = join(process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"), "quorate", "clients");
const AS_ROOT = process.getuid?.() === 0 ? [] : ["--user", "--map-root-user"];
const SPACES = [...AS_ROOT, "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];

/** @param {string} command @param {readonly string[]} words @param {string} [cwd] */
function run(command, words, cwd = cache) {
  const ran = spawnSync(command, words, { cwd, encoding: "utf8", maxBuffer: 2 ** 28 });
  if (ran.status !== 0)
    throw new Error(`${command} ${words.join(" ")}: ${ran.error?.message ?? ran.stderr.trim().split("\n").at(-1)}`);
  return ran.stdout;
}

/**
 * @typedef {object} Suite
 * @property {number} size how many servers the tests expect
 * @property {string} tests the shell command that runs them
 * @property {{ cert: string, key: string }} [tls] the servers' self-signed certificate
 */

/** Each function prepares its client. @type {Record<string, () => Suite>} */
const SUITES = {
  node() {
    // The package on npm has no tests.
    const folder = join(cache, `node-etcd3-${NODE_CLIENT}`);
    if (!existsSync(join(folder, "lib/test"))) {
      rmSync(folder, { recursive: true, force: true });
      run("git", ["clone", "--quiet", "--no-checkout", "https://github.com/microsoft/etcd3", folder]);
      run("git", ["checkout", "--quiet", NODE_COMMIT], folder);
      run("npm", ["ci", "--ignore-scripts", "--no-audit", "--no-fund"], folder);
      run("npm", ["run", "build:ts"], folder);
    }
    run("npm", ["install", "--no-save", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund", MOCHA], folder);
    writeFileSync(join(folder, "server-name.cjs"), WITH_SERVER_NAME);
    // The certificates in the repository expire in 2027, so they are replaced.
    const certs = join(folder, "src/test/certs");
    const tls = { cert: join(certs, "certs/etcd0.localhost.crt"), key: join(certs, "private/etcd0.localhost.key") };
    const subject = ["-subj", "/CN=etcd0.localhost", "-addext", "subjectAltName=IP:127.0.0.1,DNS:etcd0.localhost"];
    run("openssl", ["req", "-x509", "-newkey", "rsa:2048", "-nodes", ...subject, "-out", tls.cert, "-keyout", tls.key]);
    copyFileSync(tls.cert, join(certs, "certs/ca.crt"));
    return { size: 1, tls, tests: `cd ${folder} && node_modules/.bin/mocha --require ./server-name.cjs --reporter tap` };
  },
  python() {
    const folder = join(cache, `etcd3-${PYTHON_CLIENT}`);
    const python = join(folder, "venv/bin/python");
    if (!existsSync(join(folder, "tests"))) {
      run("python3", ["-m", "venv", join(folder, "venv")]);
      run(python, ["-m", "pip", "download", "-q", "--no-deps", "--no-binary", ":all:", `etcd3==${PYTHON_CLIENT}`]);
      run("tar", ["xzf", `etcd3-${PYTHON_CLIENT}.tar.gz`]);
    }
    run(python, ["-m", "pip", "install", "-q", ...PYTHON_PACKAGES]);
    writeFileSync(join(folder, "conftest.py"), PYTHON_SETTINGS);
    const tests = `PYTHONPATH=.:etcd3 TEST_ETCD_VERSION=v3.4.23 ${python} -m pytest -p no:cacheprovider -q`;
    return { size: 3, tests: `cd ${folder} && ${tests}` };
  },
  rust() {
    const folder = join(cache, "rust");
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, "lib.rs"), "");
    const wanted = `[package]\nname = "wanted"\nversion = "0.0.0"\n[lib]\npath = "lib.rs"\n[dependencies]\netcd-client = "=${RUST_CLIENT}"\n`;
    writeFileSync(join(folder, "Cargo.toml"), wanted);
    const metadata = run("cargo", ["metadata", "--format-version", "1"], folder);
    const { packages } = /** @type {{ packages: { name: string, manifest_path: string }[] }} */ (JSON.parse(metadata));
    const manifest = packages.find(({ name }) => name === "etcd-client")?.manifest_path ?? "";
    const tests = `cargo test --tests --no-fail-fast --manifest-path ${manifest} --target-dir ${join(folder, "target")}`;
    run("sh", ["-c", `${tests} --no-run`], folder);
    // Two tests are off by default. test_auth needs this user. test_cluster adds members that never start, which etcd does not survive.
    const root = "etcdctl user add root:rootpwd && etcdctl role add root && etcdctl user grant-role root root";
    return { size: 1, tests: `${root}\n${tests} --offline -- --test-threads=1 --include-ignored --skip test_cluster` };
  },
};

/** Both take the same flags. */
const SERVERS = { etcd: "etcd", quorate: `${process.execPath} ${CLI} etcd` };

/** The shell commands that start the servers. The names are those that the Python tests expect. @param {string} command @param {Suite} suite */
function startServers(command, { size, tls }) {
  const ports = [2379, 2381, 2383].slice(0, size);
  const cluster = ports.map((port, index) => `pifpaf${index}=http://127.0.0.1:${port + 1}`).join();
  const members = ports.map((port, index) => {
    const client = tls === undefined ? `http://localhost:${port}` : `https://127.0.0.1:${port}`;
    const peer = `http://127.0.0.1:${port + 1}`;
    return `${command} --name pifpaf${index} --data-dir ${index} --listen-client-urls ${client} --advertise-client-urls ${client} \
--listen-peer-urls ${peer} --initial-advertise-peer-urls ${peer} --initial-cluster ${cluster} \
${tls === undefined ? "" : `--cert-file ${tls.cert} --key-file ${tls.key}`} >${index}.log 2>&1 &`;
  });
  const health = `etcdctl ${tls === undefined ? "" : `--endpoints https://127.0.0.1:2379 --cacert ${tls.cert}`} endpoint health`;
  return `${members.join("\n")}\nfor attempt in $(seq 20); do ${health} && break; sleep 0.2; done`;
}

/** @param {string} command @param {Suite} suite */
function count(command, suite) {
  const folder = mkdtempSync(join(tmpdir(), "quorate-clients-"));
  const script = `trap 'exit 1' INT TERM\nip link set lo up\n${startServers(command, suite)}\n${suite.tests}`;
  const env = { ...process.env, ETCDCTL_API: "3", TMPDIR: folder };
  const options = /** @type {const} */ ({ cwd: folder, encoding: "utf8", maxBuffer: 2 ** 28 });
  const { stdout, stderr } = spawnSync("unshare", [...SPACES, "sh", "-c", script], { ...options, env });
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
  // The formats of pytest, cargo and TAP.
  const passed = [...stdout.matchAll(/(\d+) passed|^# pass (\d+)/gm)].reduce(
    (sum, [, one, other]) => sum + Number(one ?? other),
    0,
  );
  const failures = stdout.matchAll(/^(?:FAILED|ERROR) \S+::(\S+)|^test (\S+) \.\.\. FAILED|^not ok \d+ (.+)/gm);
  return { passed, failed: [...failures].map(([, python, rust, node]) => python ?? rust ?? node), output: stdout + stderr };
}

const { only = Object.keys(SUITES).join() } = parseArgs({ options: { only: { type: "string" } } }).values;
const hasEtcd = spawnSync("etcd", ["--version"]).status === 0;
if (!hasEtcd) console.log("skipped: the comparison with etcd, which is not installed (Debian: etcd-server)");
const servers = Object.entries(SERVERS).filter(([kind]) => kind !== "etcd" || hasEtcd);
mkdirSync(cache, { recursive: true });
for (const [name, prepare] of Object.entries(SUITES)) {
  if (!only.split(",").includes(name)) continue;
  try {
    const suite = prepare();
    let toReach = 1;
    for (const [kind, command] of servers) {
      const { passed, failed, output } = count(command, suite);
      const log = join(cache, `${name}-${kind}.log`);
      writeFileSync(log, output);
      console.log(`${name} with ${kind}: ${passed} of ${passed + failed.length} passed (output in ${log})`);
      for (const test of failed) console.log(`  failed: ${test}`);
      if (passed < toReach) process.exitCode = 1;
      if (kind === "etcd") toReach = Math.max(passed, 1);
    }
  } catch (error) {
    console.log(`skipped: ${name}: ${error instanceof Error ? error.message : String(error)}`);
  }
}
