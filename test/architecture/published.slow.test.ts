/** The packages as users install them. All other tests load the workspaces' modules, so only these run the bundles. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ENTRY_FOLDERS, readJson } from "./layout.js";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const SPECIFIERS = [...ENTRY_FOLDERS.keys(), "quorate", "quorate/testing"];
const QUORATE = "node_modules/quorate/dist/cli/main.js";
/** Without require(esm), `require` resolves as in Jest. */
const LIKE_JEST = "--no-experimental-require-module";
/** Only catches hangs. Packing and installing take minutes on a busy machine. */
const INSTALL_TIMEOUT_MS = 600_000;
const project = mkdtempSync(join(tmpdir(), "quorate-published-"));

function run(command: string, args: readonly string[], cwd = project, timeout = 100_000): string {
  return execFileSync(command, args, { cwd, encoding: "utf8", stdio: "pipe", timeout }).trim();
}

/** Runs an ES module that also has `require`, and returns what it printed. */
function evaluate(text: string, flags: readonly string[] = [], cwd = project): string {
  const preamble = 'const require = process.getBuiltinModule("node:module").createRequire(process.cwd() + "/");';
  return run(process.execPath, [...flags, "--input-type=module", "--eval", `${preamble}\n${text}`], cwd);
}

beforeAll(() => {
  const tarballs = run(process.execPath, ["scripts/pack.mjs", project], ROOT, INSTALL_TIMEOUT_MS).split("\n");
  writeFileSync(join(project, "package.json"), "{}");
  run("npm", ["install", "--offline", ...tarballs], project, INSTALL_TIMEOUT_MS);
}, INSTALL_TIMEOUT_MS);
afterAll(() => rmSync(project, { recursive: true, force: true }));

describe("size", () => {
  /** The total size, in KiB, of the files that Node.js imports for a command line. */
  function imported(...args: readonly string[]): number {
    const log = join(project, "imported.txt");
    writeFileSync(log, "");
    writeFileSync(
      join(project, "hooks.mjs"),
      `import { appendFileSync } from "node:fs";
      export function load(url, context, next) {
        if (url.includes("/node_modules/")) appendFileSync(${JSON.stringify(log)}, url + "\\n");
        return next(url, context);
      }`,
    );
    writeFileSync(join(project, "register.cjs"), 'require("node:module").register("./hooks.mjs", "file://" + __filename);');
    run(process.execPath, ["--import", "./register.cjs", ...args]);
    return kibibytesOf(
      readFileSync(log, "utf8")
        .trim()
        .split("\n")
        .map((url) => fileURLToPath(url)),
    );
  }

  function kibibytesOf(paths: readonly string[]): number {
    const sizes = paths.map((path) => statSync(path)).filter((stats) => stats.isFile());
    return sizes.reduce((sum, { size }) => sum + size, 0) / 1024;
  }

  test("the installation has at most 13 MiB", () => {
    const folder = join(project, "node_modules");
    const kibibytes = kibibytesOf(readdirSync(folder, { recursive: true, encoding: "utf8" }).map((name) => join(folder, name)));
    expect(kibibytes).toBeLessThanOrEqual(13 * 1024);
  });

  test("opening a store imports at most 2.25 MiB", () => {
    const text = 'import { openStore } from "quorate"; await (await openStore({ directory: "counted" })).close();';
    expect(imported("--input-type=module", "--eval", text)).toBeLessThanOrEqual(2.25 * 1024);
  });

  test("printing help imports at most 0.75 MiB", () => {
    expect(imported(QUORATE, "--help")).toBeLessThanOrEqual(0.75 * 1024);
  });
});

test("no module imports node:http, which would also load the implementation of fetch", () => {
  const folder = join(project, "node_modules");
  const modules = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".js"));
  const importersOf = (builtin: string): string[] =>
    modules.filter((name) =>
      new RegExp(`(from |import ?\\(?)"(node:)?${builtin}"`).test(readFileSync(join(folder, name), "utf8")),
    );
  expect(importersOf("https")).not.toEqual([]);
  expect(importersOf("http")).toEqual([]);
});

describe.each([
  { format: "ES modules", load: "await import", flags: [], extension: "js" },
  { format: "CommonJS", load: "require", flags: [LIKE_JEST], extension: "cjs" },
])("$format", ({ load, flags, extension }) => {
  test("every entry point has the exports of its source, and functions keep their names", () => {
    const list = (loader: string): string => `
      for (const specifier of ${JSON.stringify(SPECIFIERS)})
        for (const [key, value] of Object.entries(${loader}(specifier)).sort(([a], [b]) => (a < b ? -1 : 1)))
          console.log(specifier, key, typeof value === "function" ? value.name : typeof value);`;
    const expected = evaluate(list("await import"), [], ROOT);
    expect(expected).toContain("quorate Store Store");
    expect(evaluate(list(load), flags)).toBe(expected);
  });

  test("a stack trace names our functions and their files", () => {
    const text = `await (${load}("quorate")).openStore({ directory: "x", console: true }).catch((error) => console.log(error.stack));`;
    expect(evaluate(text, flags)).toMatch(new RegExp(`at checkStoreOptions \\(.*/quorate/dist/chunks/[\\w-]+\\.${extension}:`));
  });

  test("a store finds its thread, its console and the dependencies that it loads on first use", () => {
    const text = `
      const options = { directory: "thread-${extension}", thread: true, listenClient: "127.0.0.1:0", console: true };
      const store = await (${load}("quorate")).openStore(options);
      await store.schedule("report", "0 3 * * *", () => {});
      console.log((await fetch("http://" + store.clientAddress + "/console/")).status, /etcd_server_has_leader 1/.test(await store.metrics()));
      await store.close();`;
    expect(evaluate(text, flags)).toBe("200 true");
  });

  test("a test machine runs a definition, and fires its timers", () => {
    const text = `
      const commands = { later() { this.after(5, "note"); }, note: (state) => (state.at = new Date()) };
      const definition = (${load}("@quorate/raft")).defineMachine({ version: 1, initial: {}, commands });
      const machine = (${load}("@quorate/raft/testing")).createTestMachine(definition, { now: 1000 });
      await machine.client.later();
      machine.advance(10);
      console.log(await machine.client.read((state) => state.at.getTime()));`;
    expect(evaluate(text, flags)).toBe("1005");
  });

  test("a failed command's error names the user's line, not the bundle", () => {
    const text = `
      const commands = { total: (prices) => prices.reduce((sum, price) => sum + price) };
      const definition = (${load}("@quorate/raft")).defineMachine({ version: 1, initial: [], commands });
      const { client } = (${load}("@quorate/raft/testing")).createTestMachine(definition);
      await client.total().catch((error) => console.log(error.message));`;
    expect(evaluate(text, flags)).toMatch(/\(at \S*total /);
  });

  test("a test cluster starts its nodes, which find the thread that hashes passwords", () => {
    const text = `
      const cluster = await (${load}("quorate/testing")).startCluster({ nodes: 1 });
      const args = ["${QUORATE}", "user", "add", "ann:secret", "--endpoints", cluster.endpoints[0]];
      console.log(require("node:child_process").execFileSync(process.execPath, args, { encoding: "utf8" }));
      await cluster.close();`;
    expect(evaluate(text, flags)).toContain("ann");
  });
});

describe("both formats in one process", () => {
  test("Node.js loads only one copy", () => {
    expect(evaluate('console.log(require("quorate").Store === (await import("quorate")).Store);')).toBe("true");
  });

  test("with two copies, instanceof gives the same result for every pair of error classes", () => {
    const text = `
      const errorsOf = (exports) => Object.values(exports).filter((value) => value?.prototype instanceof Error);
      const specifiers = ${JSON.stringify(SPECIFIERS)};
      const imported = (await Promise.all(specifiers.map((specifier) => import(specifier)))).flatMap(errorsOf);
      const required = specifiers.map((specifier) => require(specifier)).flatMap(errorsOf);
      const twinOf = (type) => required.find((other) => other.name === type.name && other !== type);
      for (const type of imported) {
        class Subclass extends type {}
        for (const value of [null, undefined, "text", Object.create(null), new Error(), Object.create(type.prototype)])
          if (value instanceof Subclass) console.log("matches a subclass of", type.name);
        for (const value of [null, undefined, "text", Object.create(null), Object.assign(new Error(), { name: type.name })])
          if (value instanceof type) console.log("matches", type.name);
        for (const other of imported)
          if (Object.create(twinOf(other).prototype) instanceof type !== (other === type || type.isPrototypeOf(other)))
            console.log(other.name, "instanceof", type.name, "is wrong");
      }
      console.log(imported.some(({ name }) => name === "StoreError"));`;
    expect(evaluate(text, [LIKE_JEST])).toBe("true");
  });

  test("a node of one copy runs a machine of the other", () => {
    const text = `
      const { openRaftNode, Rejection } = await import("@quorate/raft");
      const commands = { add: (state, by) => (state.count += by), refuse() { throw new Rejection("no"); } };
      const counter = require("@quorate/raft").defineMachine({ version: 1, initial: { count: 0 }, commands });
      const server = require("node:net").createServer().listen(0, "127.0.0.1");
      await require("node:events").once(server, "listening");
      const cluster = [{ name: "a", address: "127.0.0.1:" + server.address().port }];
      await new Promise((resolve) => server.close(resolve));
      const node = await openRaftNode({ id: "a", cluster, directory: "machine", stateMachine: counter });
      console.log(await counter.client(node).add(5), await counter.client(node).refuse().catch((error) => error instanceof Rejection));
      await node.close();`;
    expect(evaluate(text, [LIKE_JEST])).toBe("5 true");
  });

  test("the types of one format are assignable to those of the other, and need only Node's types", () => {
    const exports = SPECIFIERS.map((specifier, index) => `export * as entry${index} from "${specifier}";\n`).join("");
    writeFileSync(
      join(project, "a.cts"),
      `${exports}import { connect } from "quorate";\nexport const store = connect({ endpoints: [] });\n`,
    );
    const use = 'import type { Store } from "quorate";\nimport { store } from "./a.cjs";\nexport const same: Store = store;\n';
    writeFileSync(join(project, "b.mts"), exports + use);
    const types = ["--types", "node", "--typeRoots", join(ROOT, "node_modules/@types")];
    const flags = ["--strict", "--declaration", "--module", "node16", "--target", "es2022", "--lib", "es2022", ...types];
    expect(run(process.execPath, [join(ROOT, "node_modules/typescript/bin/tsc"), ...flags, "b.mts"])).toBe("");
  });
});

describe("the quorate command", () => {
  test("knows its version", () => {
    const { version } = readJson("packages/quorate/package.json") as { version: string };
    expect(run(join(project, "node_modules/.bin/quorate"), ["--version"])).toBe(version);
  });

  test("finds the simulator's thread", () => {
    expect(
      run(process.execPath, [QUORATE, "simulate", "--first-seed", "1", "--seeds", "2", "--jobs", "2", "--nodes", "1"]),
    ).toContain("nothing was found");
  });

  test("finds the process that guards a command under a lock", () => {
    const text = `
      const cluster = await (await import("quorate/testing")).startCluster({ nodes: 1 });
      const args = ["${QUORATE}", "lock", "--endpoints", cluster.endpoints[0], "name", "--", "echo", "held"];
      console.log(require("node:child_process").execFileSync(process.execPath, args, { encoding: "utf8" }));
      await cluster.close();`;
    expect(evaluate(text)).toBe("held");
  });
});

test("quorate includes the license of every dependency that it bundles", () => {
  const { dependencies } = readJson("packages/quorate/package.json") as { dependencies: Record<string, string> };
  const notices = readFileSync(join(project, "node_modules/quorate/dist/THIRD-PARTY-NOTICES.txt"), "utf8");
  for (const [name, version] of Object.entries(dependencies))
    if (name !== "@quorate/raft") expect(notices).toContain(`# ${name} ${version}: `);
  // Part of @bufbuild/protobuf has this license, which it states only in a comment.
  expect(notices).toContain("Copyright 2008 Google Inc.");
});
