import { defaultServerConditions } from "vite";
import { defineConfig } from "vitest/config";
import { CountReporter } from "./scripts/count-reporter.ts";

// `@quorate/raft` and `quorate` resolve to their TypeScript sources, by the condition that their `exports` name first,
// so that a test never runs against a stale build.
const conditions = ["quorate-source", ...defaultServerConditions];

/**
 * Tests that take ten seconds and more: real processes that are killed and stopped, whole clusters in hostile worlds. `npm test` leaves
 * them out, so that it takes under three minutes; `TESTS=all npm test` runs them too, as `.ci/run` does. A file that is named always runs.
 */
const LONG = [
  "examples/test/{nightly-job,on-disk,payment,simulate}.test.ts",
  "packages/quorate/test/cli/{hold,offline,processes,simulate,supervisor}.test.ts",
  "packages/quorate/test/client/{failures,held}.test.ts",
  "packages/quorate/test/open-server.test.ts",
  "packages/quorate/test/proof/**",
  "packages/quorate/test/server/{beside-etcd,clients-etcdctl,clients-etcdctl-holding,clients-tls,peer-urls,waiting}.test.ts",
  "packages/quorate/test/sim/**",
  "packages/quorate/test/server/watch/beside-etcd.test.ts",
  "packages/quorate/test/testing/{cluster,leftovers}.test.ts",
  "packages/raft/test/check/{budget,html,objects}.test.ts",
  "packages/raft/test/proof/{fifty-starts,killed-leader,order,repair,sigstop,stalled-disk,strace}.test.ts",
  "packages/raft/test/platform/recover.test.ts",
  "packages/raft/test/runtime/offline/{disaster,recover-damaged}.test.ts",
  "packages/raft/test/sim/{crash-points,groups,reference}/**",
  "packages/raft/test/sim/{determinism,leases,long-commands,power,power-more,request-numbers}.test.ts",
];
/** They keep nothing between tests and touch no process: their files share workers, which saves half a minute of starting and loading. */
const PURE = ["packages/raft/test/{check,core,runtime,sim}/**/*.test.ts", "packages/quorate/test/{protocol,store}/**/*.test.ts"];
const ALL = ["packages/*/test/**/*.test.ts", "examples/**/*.test.ts", "bench/**/*.test.ts"];
const isAll = process.env["TESTS"] === "all" || process.argv.some((word) => word.endsWith(".test.ts"));
const EXCLUDED = ["**/node_modules/**", "**/dist/**", ...(isAll ? [] : LONG)];

export default defineConfig({
  resolve: { conditions },
  ssr: { resolve: { conditions } },
  test: {
    projects: [
      { extends: true, test: { name: "pure", include: PURE, exclude: EXCLUDED, isolate: false } },
      { extends: true, test: { name: "real", include: ALL, exclude: [...EXCLUDED, ...PURE] } },
    ],
    server: { deps: { inline: [/^@quorate\//, /^quorate(\/|$)/, /\/packages\/(raft|quorate)\/src\//] } },
    pool: "forks",
    maxWorkers: 2,
    retry: 0,
    // Not a wish but a guard: a test that hangs ends here.
    testTimeout: 120_000,
    hookTimeout: 120_000,
    teardownTimeout: 30_000,
    allowOnly: false,
    passWithNoTests: false,
    reporters: ["default", new CountReporter()],
  },
});
