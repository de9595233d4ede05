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
 */

/**
 * Resolves with the paths of all modules that the output contains.
 * @param {{ from: string, to: string }} folders @param {Bundle} options
 */
export async function bundle({ from, to }, { format, platform = "node", entries, chunks, workers = [] }) {
  const extension = format === "esm" ? "js" : "cjs";
  const { output } = await build({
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
  return output.flatMap((file) => (file.type === "chunk" ? file.moduleIds : []));
}
