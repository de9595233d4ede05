import { existsSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { dirname, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { defaultServerConditions, normalizePath, type Plugin } from "vite";
import { defineConfig } from "vitest/config";
import { CONTRACT_FILES } from "./test/compatibility/contract/files.mjs";
import { RELEASE_ONLY } from "./test/tools/ci/release-only.mjs";
import { CountReporter } from "./test/tools/runner/count-reporter.ts";

/**
 * The tests in these folders leave no global state, sockets or processes behind, so they share workers and load each module only
 * once.
 */
const PURE = [
  "test/architecture/**/*.test.ts",
  "packages/raft/test/{check,core,machine,runtime,sim}/**/*.test.ts",
  "packages/quorate/test/{protocol,store}/**/*.test.ts",
];
/** These quick tests open sockets, but close them again. They share workers too, unless they are listed in `ISOLATED`. */
const QUICK = [
  "packages/quorate/test/{cli,released,server,transport}/**/!(*.slow|*.suite).test.ts",
  "packages/raft/test/{e2e,released}/**/!(*.slow|*.suite).test.ts",
];
/** List a file of `QUICK` here if it changes global state, for example with mocks, fake timers or environment variables. */
const ISOLATED = [
  "packages/quorate/test/cli/client-warnings.test.ts",
  "packages/quorate/test/cli/guard.test.ts",
  "packages/quorate/test/cli/overlapping-writers.test.ts",
  "packages/quorate/test/cli/status.test.ts",
  "packages/quorate/test/server/client-port.test.ts",
  "packages/quorate/test/server/console/report-client.test.ts",
  "packages/quorate/test/server/fault-log.test.ts",
  "packages/quorate/test/server/leader-watch.test.ts",
  "packages/quorate/test/server/feature-gate.test.ts",
  "packages/quorate/test/server/health-watch.test.ts",
  "packages/quorate/test/server/lease-host.test.ts",
  "packages/quorate/test/server/meters.test.ts",
  "packages/quorate/test/server/poll.test.ts",
  "packages/quorate/test/server/watch/watch-service.test.ts",
];
/** A file that shares no worker gets a process of its own. */
const ALL = ["{test,examples,bench}/**/*.test.ts", "packages/*/test/**/*.test.ts"];

/**
 * A file's name determines when it runs: `x.test.ts` by default or with TESTS=quick, `x.slow.test.ts` with TESTS=slow, and both with TESTS=all.
 * `x.suite.test.ts` runs only through its suite, which provides the programs or the isolation that it needs. A file that is named
 * on the command line always runs.
 */
function excludedNames(): readonly string[] {
  if (process.argv.some((word) => word.endsWith(".test.ts"))) return [];
  if (process.env["TESTS"] === "slow") return ["!(*.slow)"];
  return process.env["TESTS"] === "all" ? ["*.suite"] : ["*.suite", "*.slow"];
}
// Vitest ignores a path that matches nothing, so a renamed file would silently leave its suite.
for (const word of process.argv)
  if (/^packages\/.*\.test\.ts$/.test(normalizePath(word)) && !existsSync(word))
    throw new Error(`the test file ${word} does not exist`);

// Tests connect only to their own servers, so they need no extra CAs, which Node.js would parse in every child process.
delete process.env["NODE_EXTRA_CA_CERTS"];
// The tests start thousands of processes. This saves each of them from compiling the same modules again.
process.env["NODE_COMPILE_CACHE"] ??= resolve(import.meta.dirname, "node_modules/.cache/compiled");

const EXCLUDED = ["**/node_modules/**", "**/dist/**", ...excludedNames().map((name) => `**/${name}.test.ts`)];
if (process.env["TEST_SAMPLE"] === "1") EXCLUDED.push(...RELEASE_ONLY);
// The release check runs these through their suite, which adds more back ends.
if (process.env["WITHOUT_CONTRACT"] === "1") EXCLUDED.push(...CONTRACT_FILES);

/**
 * By default tests load the TypeScript sources, so `npx vitest` never runs against a stale build. `npm test` and `npm run suite` have
 * just built, and set TEST_TARGET=build so that Node.js loads the compiled modules itself. That is much faster: Vitest would transform
 * hundreds of files, and its module runner turns every use of an import into a getter call.
 */
const usesBuild = process.env["TEST_TARGET"] === "build";
/** The packages' `exports` map the condition `quorate-source` to their sources. */
const conditions = [...(usesBuild ? [] : ["quorate-source"]), ...defaultServerConditions];
const deps = usesBuild
  ? { external: [/\/packages\/[^/]+\/dist\//] }
  : { inline: [/^@quorate\//, /^quorate(\/|$)/, /\/packages\/(raft|quorate)\/src\//] };

/** Redirects a test's relative imports from a package's src to its dist. The console's modules have no build of their own. */
const redirectToBuild: Plugin = {
  name: "quorate:redirect-to-build",
  enforce: "pre",
  resolveId(specifier, importer) {
    if (importer === undefined || !specifier.startsWith(".")) return null;
    const source = normalizePath(resolve(dirname(importer), specifier));
    const built = source.replace(/(.*\/packages\/(?!console\/)[^/]+)\/src\//, "$1/dist/");
    if (built === source || /\/packages\/[^/]+\/src\//.test(importer)) return null;
    // Module mocks only reach the modules that Vitest loads.
    return /\bvi\.(mock|doMock|resetModules)\(/.test(readFileSync(importer, "utf8")) ? null : built;
  },
};

/** A worker thread cannot load the sources, so it runs its script from the build. */
const workersFromBuild: Plugin = {
  name: "quorate:workers-from-build",
  transform(code, id) {
    if (!id.includes("/packages/quorate/src/") || !code.includes('-worker.js"')) return null;
    const built = pathToFileURL(id.replace(/(.*\/packages\/quorate)\/src\//, "$1/dist/"));
    return code.replaceAll(/(?<=-worker\.js", )import\.meta\.url/g, JSON.stringify(built));
  },
};

export default defineConfig({
  plugins: usesBuild ? [redirectToBuild, workersFromBuild] : [workersFromBuild],
  resolve: { conditions },
  ssr: { resolve: { conditions } },
  test: {
    projects: [
      {
        extends: true,
        test: { name: "pure", include: [...PURE, ...QUICK], exclude: [...EXCLUDED, ...ISOLATED], isolate: false },
      },
      { extends: true, test: { name: "real", include: ALL, exclude: [...EXCLUDED, ...PURE, ...QUICK] } },
      { extends: true, test: { name: "isolated", include: ISOLATED, exclude: EXCLUDED } },
    ],
    server: { deps },
    pool: "forks",
    // Many tests wait for timeouts and elections, so one more worker keeps the cores busy. The projects inherit this value, so it
    // would override the flag.
    ...(!process.argv.some((word) => /^--max-?workers\b/i.test(word)) && { maxWorkers: availableParallelism() + 1 }),
    retry: 0,
    // These limits only catch hangs.
    testTimeout: 120_000,
    hookTimeout: 120_000,
    teardownTimeout: 30_000,
    expect: { poll: { timeout: 60_000 } },
    allowOnly: false,
    passWithNoTests: false,
    reporters: ["default", new CountReporter()],
  },
});
