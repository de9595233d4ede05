// Assembles the packages that users install from the build: bundles for both module formats, their types, and a manifest.
// `npm run pack`, `npm pack --workspace` and an install from git all use it. The CommonJS bundles are for loaders such as Jest's.
import { chmodSync, cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { bundle } from "./bundle.mjs";
import { copyDeclarations } from "./declarations.mjs";
import { readManifest, writeFile } from "./files.mjs";
import { noticesOf } from "./notices.mjs";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

const PASSWORD_WORKER = "api/auth/password-worker";
const MEMBER_WORKER = "embedded/quorate-worker";

const PROGRAM = ["cli/main", "cli/program", "cli/auth/prompt", "cli/calls/client-warnings"];
const CLIENTS = ["auth/run", "jobs/run", "locks/run", "locks/hold/run", "member/member", "purge/run", "status/run", "watch/run"];
/** What the CLI loads for each kind of command. One that is missing here may load the whole server for a shared module. */
const STARTS = {
  main: ["cli/main"],
  help: [...PROGRAM, "cli/commands"],
  get: [...PROGRAM, "cli/kv/commands", "cli/kv/run"],
  other: [...PROGRAM, "cli/commands", ...CLIENTS.map((path) => `cli/${path}`)],
  serve: [...PROGRAM, "cli/serve/run", "server/server", "server/open-client-port", "embedded/attachable-server"],
};

/** Writes each package to the folder of its name in `parent`. @param {string} parent */
export async function assemble(parent) {
  await Promise.all([assembleRaft(parent), assembleQuorate(parent)]);
}

/** @param {string} parent */
function assembleRaft(parent) {
  return assemblePackage("raft", parent, (entries) => [
    // The core, the runtime and the simulator also run in browsers.
    { format: "esm", platform: "neutral", entries, chunks: "chunks" },
    { format: "cjs", entries, chunks: "chunks" },
  ]);
}

/** @param {string} parent */
async function assembleQuorate(parent) {
  await assemblePackage("quorate", parent, (entries) => [
    { format: "esm", entries: [...entries, "testing/node-thread"], chunks: "chunks", workers: [MEMBER_WORKER, PASSWORD_WORKER] },
    // Its threads run the scripts of the first bundle.
    { format: "cjs", entries, chunks: "chunks" },
    // Each command loads other parts of the code. In a common bundle, they would split the library into dozens of files.
    {
      format: "esm",
      entries: ["cli/main", "cli/locks/hold/guard", "cli/simulate/worker"],
      chunks: "cli",
      workers: [PASSWORD_WORKER],
      starts: STARTS,
    },
  ]);
  const dist = join(parent, "quorate/dist");
  // Applications that bundle the workers name them by these paths: see docs/reference/platforms.md.
  writeFile(join(dist, `${MEMBER_WORKER}.js`), 'import "../chunks/quorate-worker.js";\n');
  writeFile(join(dist, `${PASSWORD_WORKER}.js`), 'import "../../chunks/password-worker.js";\n');
  cpSync(join(ROOT, "packages/quorate/dist/web"), join(dist, "web"), {
    recursive: true,
    filter: (path) => !path.endsWith(".tsbuildinfo"),
  });
  chmodSync(join(dist, "cli/main.js"), 0o755);
}

/**
 * @param {string} name @param {string} parent
 * @param {(entries: readonly string[]) => import("./bundle.mjs").Bundle[]} bundlesOf is given the modules that the package exports
 */
async function assemblePackage(name, parent, bundlesOf) {
  const workspace = join(ROOT, "packages", name);
  const manifest = readManifest(workspace);
  const folder = join(parent, manifest.name);
  const paths = { from: join(workspace, "dist"), to: join(folder, "dist") };
  const entries = subpathsOf(manifest).map(({ entry }) => entry);

  rmSync(folder, { recursive: true, force: true });
  const modules = await Promise.all(bundlesOf(entries).map((each) => bundle(paths, each)));
  copyDeclarations({ ...paths, entries });
  const notices = noticesOf(modules.flat());
  if (notices !== "") writeFile(join(folder, "dist/THIRD-PARTY-NOTICES.txt"), notices);
  for (const file of ["README.md", "LICENSE"]) cpSync(join(workspace, file), join(folder, file));
  writeFile(join(folder, "package.json"), `${JSON.stringify(publishedManifest(manifest), null, 2)}\n`);
}

/** For "./sim", the entry is "sim/index". @param {import("./files.mjs").Manifest} manifest */
function subpathsOf({ exports }) {
  return Object.entries(exports).flatMap(([subpath, target]) =>
    typeof target === "string" ? [] : [{ subpath, entry: target.default.replace(/^\.\/dist\/(.*)\.js$/, "$1") }],
  );
}

/** @param {import("./files.mjs").Manifest} manifest */
function publishedManifest(manifest) {
  const { scripts: _scripts, dependencies = {}, ...kept } = manifest;
  const subpaths = subpathsOf(manifest);
  const library = dependencies["@quorate/raft"];
  return {
    ...kept,
    files: ["dist"],
    exports: {
      ...Object.fromEntries(subpaths.map(({ subpath, entry }) => [subpath, conditionsOf(`./dist/${entry}`)])),
      "./package.json": "./package.json",
    },
    // For tools that ignore `exports`, such as TypeScript with "module": "commonjs".
    main: "./dist/index.cjs",
    types: "./dist/index.d.cts",
    typesVersions: {
      "*": Object.fromEntries(
        subpaths
          .filter(({ subpath }) => subpath !== ".")
          .map(({ subpath, entry }) => [subpath.slice(2), [`./dist/${entry}.d.cts`]]),
      ),
    },
    // As a peer, the library is shared with the application. Otherwise, pnpm would ask the registry for it even if the application
    // has installed its tarball. It is a dependency as well, because Yarn does not install peers.
    ...(library === undefined
      ? {}
      : { dependencies: { "@quorate/raft": library }, peerDependencies: { "@quorate/raft": library } }),
  };
}

/**
 * Where `require` can load an ES module, as in Node.js and in bundlers, it does, so that a program has only one copy of each
 * class. The CommonJS bundle is for the other loaders, such as Jest's.
 * @param {string} path without an extension
 */
function conditionsOf(path) {
  return {
    import: { types: `${path}.d.ts`, default: `${path}.js` },
    require: { types: `${path}.d.cts`, module: `${path}.js`, "module-sync": `${path}.js`, default: `${path}.cjs` },
  };
}
