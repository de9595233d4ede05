// The tests that clients of etcd bring along, against three servers of this build and against etcd where it is installed:
// `npm run suite -- clients [--only python,rust]`.
// Fetches the clients from PyPI and crates.io into the user's cache folder. They expect port 2379 and stop servers by their names, so each
// run has namespaces of its own for network and processes, and everything in them ends with it.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";

const PYTHON_CLIENT = "0.12.0";
const RUST_CLIENT = "0.19.0";
// Older ones than today's: the client's messages and its tests need them.
const PYTHON_PACKAGES =
  "protobuf==3.20.3 grpcio==1.86.1 tenacity==6.3.1 six==1.17.0 pytest==7.4.4 mock==5.2.0 hypothesis==5.49.0".split(" ");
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

/** Each prepares its client, and returns how many servers its tests expect and the shell command that runs them. */
const SUITES = {
  python() {
    const folder = join(cache, `etcd3-${PYTHON_CLIENT}`);
    const python = join(folder, "venv/bin/python");
    if (!existsSync(join(folder, "tests"))) {
      run("python3", ["-m", "venv", join(folder, "venv")]);
      run(python, ["-m", "pip", "install", "-q", ...PYTHON_PACKAGES]);
      run(python, ["-m", "pip", "download", "-q", "--no-deps", "--no-binary", ":all:", `etcd3==${PYTHON_CLIENT}`]);
      run("tar", ["xzf", `etcd3-${PYTHON_CLIENT}.tar.gz`]);
    }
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
    return { size: 1, tests: `${tests} --offline -- --test-threads=1` };
  },
};

const cli = resolve(import.meta.dirname, "../packages/quorate/dist/cli/main.js");
/** The names are those of the cluster that the Python tests expect. @type {Record<string, (place: number, port: number, ports: number[]) => string>} */
const SERVERS = {
  etcd: (place, port, ports) =>
    `etcd --name pifpaf${place} --data-dir ${place} --listen-client-urls http://localhost:${port} --advertise-client-urls http://localhost:${port} \
--listen-peer-urls http://localhost:${port + 1} --initial-advertise-peer-urls http://localhost:${port + 1} \
--initial-cluster ${ports.map((each, at) => `pifpaf${at}=http://localhost:${each + 1}`).join()}`,
  quorate: (place, port, ports) =>
    `${process.execPath} ${cli} serve --name pifpaf${place} --data ${place} --client-listen localhost:${port} \
--cluster ${ports.map((each, at) => `pifpaf${at}=127.0.0.1:${each + 1}`).join()}`,
};

/** @param {string} kind @param {{ size: number, tests: string }} suite */
function count(kind, { size, tests }) {
  const folder = mkdtempSync(join(tmpdir(), "quorate-clients-"));
  const ports = [2379, 2381, 2383].slice(0, size);
  const servers = ports.map((port, place) => `${SERVERS[kind]?.(place, port, ports)} >${place}.log 2>&1 &`).join("\n");
  const script = `trap 'exit 1' INT TERM\nip link set lo up\n${servers}\nuntil etcdctl endpoint health; do sleep 0.2; done\n${tests}`;
  const env = { ...process.env, ETCDCTL_API: "3", TMPDIR: folder };
  const options = /** @type {const} */ ({ cwd: folder, encoding: "utf8", maxBuffer: 2 ** 28 });
  const { stdout } = spawnSync("unshare", [...SPACES, "sh", "-c", script], { ...options, env });
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
  /** @param {RegExp} words */
  const sum = (words) => [...stdout.matchAll(words)].reduce((total, [, each]) => total + Number(each), 0);
  const failed = [...stdout.matchAll(/^(?:FAILED|ERROR) \S+::(\S+)|^test (\S+) \.\.\. FAILED/gm)].map(
    ([, one, other]) => one ?? other,
  );
  return { passed: sum(/(\d+) passed/g), failed };
}

const { only = Object.keys(SUITES).join() } = parseArgs({ options: { only: { type: "string" } } }).values;
const kinds = Object.keys(SERVERS).filter((kind) => kind !== "etcd" || spawnSync("etcd", ["--version"]).status === 0);
mkdirSync(cache, { recursive: true });
for (const [name, prepare] of Object.entries(SUITES)) {
  if (!only.split(",").includes(name)) continue;
  try {
    const suite = prepare();
    for (const kind of kinds) {
      const { passed, failed } = count(kind, suite);
      console.log(
        `${name} with ${kind}: ${passed} of ${passed + failed.length} passed${failed.map((each) => `\n  failed: ${each}`).join("")}`,
      );
    }
  } catch (error) {
    console.log(`${name} skipped: ${error instanceof Error ? error.message : String(error)}`);
  }
}
