// Installs the packages into copies of examples/frameworks, and uses each as its developer would:
// `npm run suite -- frameworks [--only nestjs,nextjs,fastify] [--from tarballs|git]`. From git, it installs the latest commit.
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { parseArgs } from "node:util";
import { readManifest, writeFile } from "../../../scripts/package/files.mjs";
import { check, chosen, documented, installFrom, printTotals, ROOT, run, SOURCES } from "../../tools/user-project.mjs";
import { withServer } from "./server.mjs";

/** @typedef {import("./server.mjs").Server} Server */

process.env["NEXT_TELEMETRY_DISABLED"] = "1";

/** @param {string} folder @param {string} name */
function script(folder, name) {
  return readManifest(folder).scripts?.[name] ?? assert.fail(`the example has no script "${name}"`);
}

/** @param {string} path @param {string} from @param {string} to */
function edit(path, from, to) {
  const text = readFileSync(path, "utf8");
  assert.ok(text.includes(from), `${path} does not contain ${from}`);
  writeFileSync(path, text.replace(from, to));
}

/** @param {Server} server @param {number} visits */
async function visit(server, visits) {
  assert.equal(await server.request("/visits", "POST"), JSON.stringify({ visits }));
}

/** @param {string} folder @param {string} [flags] */
function build(folder, flags = "") {
  const output = run(["sh", "-c", `npm run build -- ${flags} 2>&1`], folder);
  assert.doesNotMatch(output, /warning/i);
  assert.ok(!existsSync(join(folder, "data")), "the build has opened the store");
}

/**
 * Data survives a restart, and the leader gets to save its progress.
 * @param {string} commandLine @param {string} folder @param {(server: Server) => unknown} [inspect] runs after two visits
 */
async function production(commandLine, folder, inspect) {
  await withServer(commandLine, folder, async (server) => {
    await visit(server, 1);
    await visit(server, 2);
    await inspect?.(server);
    await server.stop();
  });
  await withServer(commandLine, folder, async (server) => {
    assert.match(await server.request("/status"), /"handovers":"1"/);
    await visit(server, 3);
    await server.stop();
  });
  rmSync(join(folder, "data"), { recursive: true });
}

/** The watcher restarts the process, whose edited job must then run on the same data. @param {string} folder @param {string} file */
function restartOnEdit(folder, file) {
  return withServer(script(folder, "dev"), folder, async (server) => {
    await visit(server, 1);
    edit(join(folder, file), '"0 3 * * *"', '"* * * * * *"');
    await server.waitFor("/status", /"report":"Report for/);
    await visit(server, 2);
  });
}

/** A route that schedules a job when it is loaded, and counts how often each version of the job has run. */
const RELOADED_ROUTE = `import { StoreError } from "quorate";
import { getStore } from "../../lib/store";
const store = await getStore();
await store.schedule("reloaded", "* * * * * *", () => store.increment("runs/old"));
export async function GET() {
  const isStoreError = await store.lock("").catch((error) => error instanceof StoreError);
  return Response.json({ old: await store.get("runs/old"), new: await store.get("runs/new"), isStoreError });
}
`;

/** Next.js evaluates edited modules again in the same process. @param {string} folder */
function hotReload(folder) {
  const route = join(folder, "app/reloaded/route.js");
  writeFile(route, RELOADED_ROUTE);
  return withServer(`${script(folder, "dev")} --hostname 127.0.0.1`, folder, async (server) => {
    await visit(server, 1);
    assert.match(await server.request("/"), /Visits: 1/);
    await server.waitFor("/reloaded", /"old":"\d+".*"isStoreError":true/);
    edit(route, '"* * * * * *", () => store.increment("runs/old")', '"*/2 * * * * *", () => store.increment("runs/new")');
    edit(join(folder, "lib/store.ts"), "export", "// An edit.\nexport");
    await server.waitFor("/reloaded", /"new":/);
    const [, old, runs] = /"old":"(\d+)","new":"(\d+)"/.exec(await server.request("/reloaded")) ?? [];
    await server.waitFor("/reloaded", new RegExp(`"new":"(?!${runs}")`));
    assert.match(await server.request("/reloaded"), new RegExp(`"old":"${old}"`), "the old job still runs");
    await visit(server, 2);
  });
}

/** @param {string} folder @param {string} settings replace those of the example @param {string} [flags] */
function buildWith(folder, settings, flags) {
  const path = join(folder, "next.config.mjs");
  const original = readFileSync(path, "utf8");
  edit(path, "\n};", `\n${settings} };`);
  try {
    build(folder, flags);
  } finally {
    writeFileSync(path, original);
  }
}

/** The output is moved away from the project's node_modules, as into a container image. @param {string} folder @param {string} [flags] */
async function standalone(folder, flags) {
  const image = mkdtempSync(join(folder, "../image-"));
  buildWith(folder, 'output: "standalone"', flags);
  cpSync(join(folder, ".next/standalone"), image, { recursive: true, verbatimSymlinks: true });
  await production("NEXT_MANUAL_SIG_HANDLE=true node server.js", image, () => {
    assert.match(run(["sh", "-c", documented("guides/frameworks.md", "node node_modules/")], image), /^report /m);
    assert.ok(existsSync(join(image, "node_modules/quorate/dist/web/console/index.html")), "the console's pages are missing");
  });
}

/** @param {string} folder */
function nextStart(folder) {
  return production(`${script(folder, "start")} --hostname 127.0.0.1`, folder, async (server) =>
    assert.match(await server.request("/"), /Visits: 2/),
  );
}

/** Unlike webpack, Turbopack can bundle the worker threads. @param {string} folder */
function bundled(folder) {
  buildWith(folder, "serverExternalPackages: []");
  return nextStart(folder);
}

/** A build takes long, so each variant of it runs for only one source. @type {Record<string, string>} */
const ONLY_FROM = {
  "standalone output": "git",
  "standalone output with webpack": "tarballs",
  "without serverExternalPackages": "tarballs",
};

/** @type {Record<string, Record<string, (folder: string) => unknown>>} */
const EXAMPLES = {
  nestjs: {
    build,
    "tests under Jest": (folder) => run(["npm", "test"], folder),
    "production start and shutdown": (folder) =>
      production(script(folder, "start"), folder, (server) => assert.match(server.output(), /LOG.*\[Quorate\].*leader/)),
    "restart after an edit": (folder) => restartOnEdit(folder, "src/background.service.ts"),
  },
  nextjs: {
    build,
    "production start and shutdown": nextStart,
    "standalone output": standalone,
    "standalone output with webpack": (folder) => standalone(folder, "--webpack"),
    "without serverExternalPackages": bundled,
    "hot reload": hotReload,
  },
  fastify: {
    "tests under node:test": (folder) => run(["npm", "test"], folder),
    "production start and shutdown": (folder) => production(script(folder, "start"), folder),
    "restart after an edit": (folder) => restartOnEdit(folder, "app.js"),
  },
};

/** What an example's folder contains after it was tried in place. */
const LEFTOVERS = ["node_modules", "package-lock.json", "data", "dist", ".next", "vendor"];

const { values } = parseArgs({ options: { only: { type: "string" }, from: { type: "string" } } });
const names = chosen("--only", values.only, Object.keys(EXAMPLES));
for (const source of chosen("--from", values.from, SOURCES))
  for (const name of names) {
    const parent = mkdtempSync(join(tmpdir(), `quorate-${name}-`));
    const folder = join(parent, "project");
    try {
      const filter = (/** @type {string} */ path) => !LEFTOVERS.includes(basename(path));
      cpSync(join(ROOT, "examples/frameworks", name), folder, { recursive: true, filter });
      if (!(await check(`${name} from ${source}: npm install`, () => installFrom(source, folder)))) continue;
      for (const [step, body] of Object.entries(EXAMPLES[name] ?? {}))
        if ((ONLY_FROM[step] ?? source) === source) await check(`${name} from ${source}: ${step}`, () => body(folder));
    } finally {
      rmSync(parent, { recursive: true, force: true });
    }
  }
printTotals();
