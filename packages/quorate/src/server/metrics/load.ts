/** Loads the metrics on first use, in a way that also works in an application that was bundled as an ES module. */

type MetricsModule = typeof import("./server-metrics.js");

let loading: Promise<MetricsModule> | undefined;

export function loadMetrics(): Promise<MetricsModule> {
  loading ??= importWithRequire();
  return loading;
}

/**
 * prom-client is a CommonJS package that requires built-in modules. In an ES module bundle, esbuild replaces `require` with a stub
 * that throws "Dynamic require of … is not supported" unless there is a global `require`. Only in that case, this provides one
 * for the duration of the import.
 */
async function importWithRequire(): Promise<MetricsModule> {
  const isNeeded = isRequireAStub();
  if (isNeeded) Reflect.set(globalThis, "require", (name: string) => process.getBuiltinModule(name));
  try {
    return await import("./server-metrics.js");
  } finally {
    if (isNeeded) Reflect.deleteProperty(globalThis, "require");
  }
}

function isRequireAStub(): boolean {
  if (typeof require === "undefined") return false;
  try {
    // biome-ignore lint/style/noCommonJs: this tests the function that a bundler has put in its place.
    require("node:util");
    return false;
  } catch {
    return true;
  }
}
