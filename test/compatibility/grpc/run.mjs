// Runs the gRPC clients of several languages, curl and h2load against Quorate's gRPC server, and etcd's Go client against a
// store: `npm run suite -- grpc [--only python,java]`. The checks cover unary calls, streams, cancellation, deadlines and a 100
// MB response. The clients are downloaded and built once, in the user's cache folder.
import { spawn, spawnSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { startCluster } from "../../../packages/quorate/dist/testing.js";
import { buildGoProgram } from "../../tools/go-program.mjs";
import { openTestServer } from "./clients/server.mjs";

const GO_VERSIONS = ["3.5.0", "3.7.4"];
const PYTHON_VERSION = "1.86.1";
const RUST_VERSION = "0.14.11";
const JAVA_VERSION = "1.86.0";
/** A client that hangs ends here. */
const LIMIT_MS = 300_000;

const sources = join(import.meta.dirname, "clients");
const cache = join(process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"), "quorate", "grpc");

/** @param {string} program @param {readonly string[]} words @param {string} [cwd] */
function run(program, words, cwd = cache) {
  const { status, error, stderr } = spawnSync(program, words, { cwd, encoding: "utf8" });
  if (status !== 0) throw new Error(`${program} ${words[0]}: ${error?.message ?? stderr.trim().split("\n").at(-1)}`);
}

/** @param {string} name */
function folderOf(name) {
  const folder = join(cache, name);
  mkdirSync(folder, { recursive: true });
  return folder;
}

/** Each gives the command that runs the client; the port is added to it. @type {Record<string, () => readonly string[]>} */
const CLIENTS = {
  node: () => [process.execPath, join(sources, "client.mjs")],
  curl() {
    run("curl", ["--version"]);
    return ["sh", join(sources, "curl.sh")];
  },
  h2load() {
    run("h2load", ["--version"]);
    return ["sh", join(sources, "h2load.sh")];
  },
  python() {
    const folder = join(cache, `python-${PYTHON_VERSION}`);
    const python = join(folder, "bin/python");
    if (!existsSync(join(folder, "complete"))) {
      run("python3", ["-m", "venv", folder]);
      run(python, ["-m", "pip", "install", "-q", `grpcio==${PYTHON_VERSION}`]);
      writeFileSync(join(folder, "complete"), "");
    }
    return [python, join(sources, "client.py")];
  },
  java() {
    const folder = folderOf(`java-${JAVA_VERSION}`);
    if (!existsSync(join(folder, "complete"))) {
      const wanted = ["grpc-netty-shaded", "grpc-stub"].map(
        (name) =>
          `<dependency><groupId>io.grpc</groupId><artifactId>${name}</artifactId><version>${JAVA_VERSION}</version></dependency>`,
      );
      const head = "<modelVersion>4.0.0</modelVersion><groupId>test</groupId><artifactId>client</artifactId><version>0</version>";
      writeFileSync(join(folder, "pom.xml"), `<project>${head}<dependencies>${wanted.join("")}</dependencies></project>`);
      run("mvn", ["-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=jars"], folder);
      writeFileSync(join(folder, "complete"), "");
    }
    return ["java", "-cp", join(folder, "jars/*"), join(sources, "Client.java")];
  },
  rust() {
    const folder = folderOf("rust");
    const dependencies = `bytes = "1"
tokio = { version = "1", features = ["macros", "rt-multi-thread", "time"] }
tokio-stream = "0.1"
tonic = { version = "=${RUST_VERSION}", default-features = false, features = ["channel", "codegen"] }`;
    const target = `[[bin]]\nname = "client"\npath = "client.rs"`;
    const head = `[package]\nname = "client"\nversion = "0.0.0"\nedition = "2024"\nrust-version = "1.100"`;
    writeFileSync(join(folder, "Cargo.toml"), `${head}\n${target}\n[dependencies]\n${dependencies}\n`);
    copyFileSync(join(sources, "client.rs"), join(folder, "client.rs"));
    run("cargo", ["build", "--quiet"], folder);
    return [join(folder, "target/debug/client")];
  },
};
const MODULE = "go.etcd.io/etcd/client/v3";
for (const version of GO_VERSIONS) {
  CLIENTS[`go-${version}`] = () => [
    buildGoProgram({ name: "go-client", module: MODULE, version, source: join(sources, "client.go") }),
  ];
}

/** @param {readonly string[]} command @returns {Promise<{ lines: readonly string[], fault: string | null }>} */
async function tryOut([program = "", ...words]) {
  const child = spawn(program, words, { stdio: ["ignore", "pipe", "pipe"], timeout: LIMIT_MS, killSignal: "SIGKILL" });
  let [output, errors] = ["", ""];
  child.stdout.setEncoding("utf8").on("data", (chunk) => {
    output += chunk;
  });
  child.stderr.setEncoding("utf8").on("data", (chunk) => {
    errors += chunk;
  });
  await new Promise((resolve) => child.once("close", resolve));
  const code = child.exitCode;
  const lines = output.split("\n").filter((line) => line !== "");
  return { lines, fault: code === 0 ? null : `${errors.slice(-2000)}\nended with ${code ?? "a signal"}` };
}

const { only } = parseArgs({ options: { only: { type: "string" } } }).values;
const names = Object.keys(CLIENTS).filter((name) => only === undefined || only.split(",").some((each) => name.startsWith(each)));
mkdirSync(cache, { recursive: true });
const server = await openTestServer();
let [passed, failed] = [0, 0];
for (const name of names) {
  let command;
  try {
    command = CLIENTS[name]?.() ?? [];
  } catch (error) {
    console.log(`skipped: ${name}: ${error instanceof Error ? error.message : String(error)}`);
    continue;
  }
  const cluster = name.startsWith("go-") ? await startCluster() : null;
  const port = cluster === null ? server.port : Number(cluster.endpoints[0]?.split(":")[1]);
  const { lines, fault } = await tryOut([...command, String(port)]);
  await cluster?.close();
  console.log(`${name}: ${lines.join(", ")}${fault === null ? "" : `\nFAILED after that: ${fault}`}`);
  passed += lines.length;
  failed += fault === null ? 0 : 1;
}
await server.close();
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
