import { fileURLToPath } from "node:url";
import { defaultClientConditions, defineConfig } from "vite";

const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Each page is a folder of src with an index.html, and is built on its own. Vite's mode selects the page. */
export default defineConfig(({ mode }) => {
  const page = mode === "console" ? "console" : "playground";
  return {
    root: here(`src/${page}`),
    cacheDir: here("../../node_modules/.cache/vite"),
    // Relative URLs, so that any host can serve the files under any path.
    base: "./",
    resolve: { conditions: ["quorate-source", ...defaultClientConditions] },
    oxc: { jsx: { runtime: "automatic", importSource: "preact" } },
    worker: {
      format: "es",
      rolldownOptions: {
        // No code reads a property only for its side effect. Assuming otherwise keeps unused tables that contain a spread.
        treeshake: { propertyReadSideEffects: false },
        // Annotations such as @__PURE__ only help a bundler, and nothing bundles the worker again.
        output: { comments: { annotation: false } },
      },
    },
    build: {
      outDir: here(`../quorate/dist/web/${page}`),
      emptyOutDir: true,
      // The oldest browsers with `Map.prototype.getOrInsert`, the newest feature that the pages use.
      target: ["chrome145", "firefox144", "safari26.2"],
      modulePreload: false,
      reportCompressedSize: false,
      // test/size.test.ts enforces the real budget.
      chunkSizeWarningLimit: 1000,
      license: { fileName: "licenses.txt" },
    },
  };
});
