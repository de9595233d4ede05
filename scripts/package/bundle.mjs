// Bundles a package's compiled modules. Node.js spends most of its time to load hundreds of small modules on finding and linking them.
import { builtinModules } from "node:module";
import { basename, resolve } from "node:path";
import { build } from "rolldown";
import { esmExternalRequirePlugin } from "rolldown/plugins";

/**
 * @typedef {object} Bundle
 * @property {"esm" | "cjs"} format
 * @property {"node" | "neutral"} [platform] for "node", the default, the helpers that all entries share import node:module
 * @property {readonly string[]} entries modules that keep their paths, without an extension
 * @property {string} chunks the folder for the code that entries share or load on first use
 * @property {readonly string[]} [workers] modules that a chunk starts as a thread, and expects next to itself
 * @property {Readonly<Record<string, readonly string[]>>} [starts] for each start that must be quick, the modules that it loads.
 *   The code that only `other` loads is not merged.
 */

/**
 * Resolves with the paths of all modules that the output contains.
 * @param {{ from: string, to: string }} folders @param {Bundle} options
 */
export async function bundle(folders, options) {
  const { output } = await (options.starts ? buildMerged(folders, options) : run(folders, options, { write: true }));
  return output.flatMap((file) => (file.type === "chunk" ? file.moduleIds : []));
}

/**
 * With dozens of dynamic imports, the bundler splits shared code into many small chunks, and each costs about a millisecond to
 * load. A second pass merges the chunks that the same starts load, so that each needs a few files, and no more code than before.
 * @param {{ from: string, to: string }} folders @param {Bundle} options
 */
async function buildMerged(folders, options) {
  /** Names each module after the starts that load it. @param {import("rolldown").RolldownOutput} built */
  const namesIn = ({ output }) => {
    const chunks = output.filter((file) => file.type === "chunk");
    /** @type {Map<string, string>} */
    const names = new Map();
    for (const [start, modules] of Object.entries(options.starts ?? {})) {
      const loaded = new Set(modules.map((module) => chunkOf(chunks, resolve(folders.from, `${module}.js`))));
      for (const { imports } of loaded) for (const each of chunks) if (imports.includes(each.fileName)) loaded.add(each);
      for (const id of [...loaded].flatMap(({ moduleIds, isEntry }) => (isEntry ? [] : moduleIds)))
        names.set(id, names.has(id) ? `${names.get(id)}-${start}` : start);
    }
    return names;
  };
  const names = namesIn(await run(folders, options, { write: false }));
  /** @param {string} id */
  const name = (id) => (names.get(id) === "other" ? undefined : names.get(id));
  const merged = await run(folders, options, { write: true, groups: [{ name, includeDependenciesRecursively: false }] });
  // This also rules out cycles between merged chunks, which would change the order in which modules run.
  for (const [id, starts] of namesIn(merged))
    if (name(id) !== undefined && starts !== name(id))
      throw new Error(`${id} is loaded by ${starts}, but only needed by ${name(id)}`);
  return merged;
}

/** @param {readonly import("rolldown").OutputChunk[]} chunks @param {string} id */
function chunkOf(chunks, id) {
  const chunk = chunks.find(({ moduleIds }) => moduleIds.includes(id));
  if (chunk === undefined) throw new Error(`${id} is not in the bundle`);
  return chunk;
}

/**
 * @param {{ from: string, to: string }} folders @param {Bundle} options
 * @param {{ write: boolean, groups?: import("rolldown").CodeSplittingGroup[] | undefined }} pass
 */
function run({ from, to }, { format, platform = "node", entries, chunks, workers = [] }, { write, groups }) {
  const extension = format === "esm" ? "js" : "cjs";
  return build({
    write,
    ...(groups && { preserveEntrySignatures: "allow-extension" }),
    cwd: from,
    input: {
      ...Object.fromEntries(entries.map((entry) => [entry, `./${entry}.js`])),
      ...Object.fromEntries(workers.map((worker) => [`${chunks}/${basename(worker)}`, `./${worker}.js`])),
    },
    platform,
    // Both packages must use the same copy of the library.
    external: /^@quorate\/raft/,
    // prom-client requires "http", which must not become an import. node-http.ts says why.
    resolve: { mainFields: ["module", "main"], alias: { http: resolve(from, "transport/http/node-http.js") } },
    // CommonJS dependencies require built-in modules, which fails once an application has bundled them as an ES module.
    plugins: [esmExternalRequirePlugin({ external: [/^node:/, ...builtinModules.filter((name) => name !== "http")] })],
    output: {
      dir: to,
      format,
      entryFileNames: `[name].${extension}`,
      chunkFileNames: `${chunks}/[name].${extension}`,
      ...(groups && { codeSplitting: { groups } }),
      // Stack traces and error names must read as in the sources.
      keepNames: true,
      comments: { jsdoc: false },
      // One other character would make V8 keep the whole file as UTF-16.
      charset: "ascii",
      dynamicImportInCjs: false,
      polyfillRequire: false,
    },
    // A warning means that an import is unresolved, or that the bundle behaves differently from the modules.
    onLog: (level, log, handle) => handle(level === "warn" ? "error" : level, log),
    checks: { ineffectiveDynamicImport: false, pluginTimings: false },
  });
}
