// Installs the packages as a user does, in folders outside this checkout, and uses them there: `npm run suite -- install [--from
// tarballs|git] [--npm 10]`. From git, it installs the latest commit.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Etcd3 } from "etcd3";
import {
  check,
  chosen,
  followGuide,
  installFrom,
  LIMIT_MS,
  printTotals,
  ROOT,
  run,
  SOURCES,
  tool,
  useProgram,
} from "../../tools/user-project.mjs";

/** @type {readonly string[]} */
let ways;
/** Added to the ports that the README and `quorate dev` take, where something else has those. */
let shift = 0;
try {
  const { values } = parseArgs({
    options: { from: { type: "string" }, npm: { type: "string" }, "port-shift": { type: "string" } },
  });
  ways = chosen("--from", values.from, SOURCES);
  if (values.npm !== undefined) useNpm(values.npm);
  shift = Number(values["port-shift"] ?? 0);
} catch (error) {
  console.error(`install-test: ${error instanceof Error ? error.message : String(error)}`);
  process.exit(2);
}

/** @param {string} version */
function useNpm(version) {
  if (!/^\d+(\.\d+){0,2}$/.test(version)) throw new Error(`--npm is "${version}": give a version, like 10`);
  useProgram(tool("npm", version, "../.bin/npm"));
}

/** The compiler of this checkout on a program of the folder, as the two kinds of projects have it. @param {string} folder */
function compile(folder) {
  const compiler = [process.execPath, join(ROOT, "node_modules/typescript/bin/tsc")];
  const types = ["--types", "node", "--typeRoots", join(ROOT, "node_modules/@types")];
  const common = ["--strict", "--target", "es2022", "--lib", "es2022", ...types];
  run([...compiler, ...common, "--noEmit", "--module", "esnext", "--moduleResolution", "bundler", "counter.mts"], folder);
  run([...compiler, ...common, "--module", "nodenext", "counter.mts"], folder);
}

/** @param {string} folder */
function firstExample(folder) {
  const page = readFileSync(join(ROOT, "packages/raft/README.md"), "utf8");
  const example = /```ts\n(.*?)```/s.exec(page)?.[1] ?? "";
  writeFileSync(join(folder, "counter.mts"), example.replace("7400", String(7400 + shift)));
  compile(folder);
  const printed = run([process.execPath, "counter.mjs"], folder);
  if (printed !== "5\n") throw new Error(`the counter example printed ${JSON.stringify(printed)} and not 5`);
}

/** The README's program with a store, which goes on until it is ended. @param {string} folder */
async function stories(folder) {
  const [, program = ""] = /```js\n(import { openStore.*?)```/s.exec(readFileSync(join(ROOT, "README.md"), "utf8")) ?? [];
  writeFileSync(join(folder, "try.mjs"), program);
  const child = spawn(process.execPath, ["try.mjs"], { cwd: folder, stdio: ["ignore", "pipe", "pipe"], timeout: LIMIT_MS });
  let printed = "";
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding("utf8").on("data", (text) => {
      printed += text;
      if (printed.includes("config/limit is 100\n")) child.kill();
    });
  await new Promise((resolve) => child.once("close", resolve));
  if (!/^order 42 is ours, with token \d+\nconfig\/limit is 100\n$/.test(printed))
    throw new Error(`the README's stories printed ${JSON.stringify(printed)}`);
}

/** The README's state machine, on three nodes. @param {string} folder */
function seats(folder) {
  const [, program = ""] = /```js\n(import { defineMachine.*?)```/s.exec(readFileSync(join(ROOT, "README.md"), "utf8")) ?? [];
  writeFileSync(
    join(folder, "seats.mjs"),
    program.replaceAll(/740\d/g, (port) => String(Number(port) + shift)),
  );
  const printed = run([process.execPath, "seats.mjs"], folder);
  if (printed !== "booked\ntaken\n") throw new Error(`the README's state machine printed ${JSON.stringify(printed)}`);
}

/** @param {string} folder */
function required(folder) {
  const names = ["@quorate/raft", "@quorate/raft/testing", "@quorate/raft/sim", "@quorate/raft/check", "quorate"];
  const text = `for (const name of ${JSON.stringify(names)}) if (Object.keys(require(name)).length === 0) throw new Error(name + " exports nothing");\n`;
  writeFileSync(join(folder, "required.cjs"), text);
  run([process.execPath, "required.cjs"], folder);
}

/** A cluster of three for a test, as the installed package has it. @param {string} folder */
function testCluster(folder) {
  const text = `import { startCluster } from "quorate/testing";
const times = [];
for (let run = 0; run < 5; run += 1) {
  const began = performance.now();
  const cluster = await startCluster({ nodes: 3 });
  times.push(Math.round(performance.now() - began));
  await cluster.connect().put("greeting", "hello");
  await cluster.close();
}
console.log(times.sort((a, b) => a - b).join(", "));
`;
  writeFileSync(join(folder, "cluster.mjs"), text);
  console.log(`        ready to write after ${run([process.execPath, "cluster.mjs"], folder).trim()} ms`);
}

/** The installed console: the script of its page, and the key that was just written. @param {string} url */
async function webConsole(url) {
  const script = /assets\/index-[\w-]+\.js/.exec(await (await fetch(url)).text())?.[0];
  if (script === undefined || !(await fetch(url + script)).ok) throw new Error(`${url} does not serve the console's script`);
  const body = JSON.stringify({ prefix: "", from: null, through: null });
  const keys = await (
    await fetch(`${url}api/keys`, { method: "POST", headers: { "content-type": "application/json" }, body })
  ).text();
  if (!keys.includes(btoa("greeting"))) throw new Error(`the console does not list the key: ${keys}`);
}

/** @param {string} folder */
async function development(folder) {
  const ports = ["--base-client-port", String(2379 + shift), "--base-peer-port", String(2380 + shift)];
  const words = ["npm", "exec", "--", "quorate", "dev", ...(shift === 0 ? [] : ports)];
  const cluster = spawn(words[0] ?? "", words.slice(1), { cwd: folder, stdio: ["pipe", "pipe", "pipe"] });
  let printed = "";
  for (const stream of [cluster.stdout, cluster.stderr]) stream.setEncoding("utf8").on("data", (text) => (printed += text));
  /** @type {Promise<number | null>} */
  const ended = new Promise((resolve) => cluster.once("close", resolve));
  const etcd = new Etcd3({ hosts: [`http://127.0.0.1:${2379 + shift}`] });
  try {
    const deadline = Date.now() + LIMIT_MS;
    for (;;) {
      try {
        await etcd.put("greeting").value("hello");
        break;
      } catch (error) {
        if (Date.now() > deadline || cluster.exitCode !== null)
          throw new Error(`no write succeeded: ${String(error)}\n${printed}`);
        await pause(200);
      }
    }
    const value = await etcd.get("greeting").string();
    if (value !== "hello") throw new Error(`the value read is ${JSON.stringify(value)}`);
    await webConsole(`http://127.0.0.1:${2379 + shift}/console/`);
  } finally {
    etcd.close();
    cluster.stdin.end("quit\n");
  }
  const status = await ended;
  if (status !== 0) throw new Error(`quorate dev ended with ${status}\n${printed}`);
}

/** The installed playground, with the script of its page and the script of its worker. @param {string} folder */
async function playground(folder) {
  const server = spawn(join(folder, "node_modules/.bin/quorate"), ["playground", "--port", "0"], { timeout: LIMIT_MS });
  try {
    const line = await Promise.race([once(server.stdout, "data"), once(server.stderr, "data"), once(server, "exit")]);
    let url = /http:\S+/.exec(String(line))?.[0];
    if (url === undefined) throw new Error(`quorate playground printed no link: ${String(line)}`);
    for (const next of [/assets\/index-[\w-]+\.js/, /worker-[\w-]+\.js/, /RequestVote/]) {
      /** @type {string | undefined} */
      const found = next.exec(await (await fetch(url)).text())?.[0];
      if (found === undefined) throw new Error(`${url} does not contain ${String(next)}`);
      url = new URL(found, url).href;
    }
  } finally {
    server.kill();
  }
}

/**
 * The guide's command, and the one that earlier releases documented, must produce the tarballs that were installed.
 * @param {string} folder
 */
function packAgain(folder) {
  const [project, destination] = [mkdtempSync(join(folder, "project-")), mkdtempSync(join(folder, "packed-"))];
  followGuide("npm run pack", project, ROOT);
  run(["npm", "pack", "--workspace=@quorate/raft", "--workspace=quorate", "--pack-destination", destination], ROOT);
  for (const name of readdirSync(join(folder, "vendor")))
    for (const other of [join(project, "vendor", name), join(destination, name)])
      if (!readFileSync(join(folder, "vendor", name)).equals(readFileSync(other))) throw new Error(`${other} differs`);
}

for (const way of ways) {
  const folder = mkdtempSync(join(tmpdir(), `quorate-${way}-`));
  try {
    if (!(await check(`${way}: npm install`, () => installFrom(way, folder)))) continue;
    await check(`${way}: npm ls finds nothing amiss`, () => run(["npm", "ls", "--all"], folder));
    await check(`${way}: the counter example compiles and prints 5`, () => firstExample(folder));
    await check(`${way}: the README's store runs`, () => stories(folder));
    await check(`${way}: the README's state machine keeps its state`, () => seats(folder));
    await check(`${way}: require() gives every module`, () => required(folder));
    await check(`${way}: startCluster gives tests a cluster of three`, () => testCluster(folder));
    await check(`${way}: quorate playground serves its page and worker`, () => playground(folder));
    await check(`${way}: npx quorate dev serves a client and the console`, () => development(folder));
    if (way === "tarballs") await check(`${way}: npm run pack and npm pack give the same tarballs`, () => packAgain(folder));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
printTotals();
