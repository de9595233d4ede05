import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, relative, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { createFilter, defaultServerConditions, type Plugin } from "vite";
import { defineConfig } from "vitest/config";
import { CountReporter } from "./scripts/count-reporter.ts";

/** Slow files, which `npm test` leaves out. They run with `TESTS=all`, as in `.ci/run`, or when they are named on the command line. */
const LONG = [
  "examples/test/{bank,feature-flags,many-groups,nightly-job,on-disk,payment,seats,simulate}.test.ts",
  "packages/console/test/console/{cluster,login,page}.test.ts",
  "packages/console/test/playground/**",
  "packages/quorate/test/cli/{auth,member,etcd/limits,etcd/membership}.test.ts",
  "packages/quorate/test/cli/{auth-processes,check,hold,offline,processes,simulate,standard-output,supervisor}.test.ts",
  "packages/quorate/test/cli/{backup-series,console,custom-machine,etcd/processes,jobs}.test.ts",
  "packages/quorate/test/client/{docs,failover,failures,held,holders,login,tutorials,watch}.test.ts",
  "packages/quorate/test/client/{exactly-once,lock,lock-keys,open-store,pause,reconnect}.test.ts",
  "packages/quorate/test/client/job-{contract,retries}.test.ts",
  "packages/quorate/test/deploy/**",
  "packages/quorate/test/discovery/{deployments,in-place,takeover}.test.ts",
  "packages/quorate/test/embedded/{attach,container,directories,discovery,docs,node-cluster,on-call,placements,pm2,reuse,running-work,shutdown,thread}.test.ts",
  "packages/quorate/test/migration/**",
  "packages/quorate/test/open-server.test.ts",
  "packages/quorate/test/proof/**",
  "packages/quorate/test/server/auth/{cluster,credentials,reset}.test.ts",
  "packages/quorate/test/server/clients-{etcd3,etcdctl,etcdctl-holding,tls}.test.ts",
  "packages/quorate/test/server/{auth-beside-etcd,beside-etcd,connection-limit,fuzz,grpc-busy-connection,overwriting}.test.ts",
  "packages/quorate/test/server/{auth/indirect,console/cluster,deadlines,grpc-limits,leases,locks,member-changes}.test.ts",
  "packages/quorate/test/server/{gateway,watch}/beside-etcd.test.ts",
  "packages/quorate/test/server/{gateway/limits,range-stream}.test.ts",
  "packages/quorate/test/server/{peer-urls,space,tls-port,waiting}.test.ts",
  "packages/quorate/test/sim/**",
  "packages/quorate/test/testing/{advance,cluster,leftovers,memory-store}.test.ts",
  "packages/quorate/test/store/{key-index,model,pages,steps,tidying}.test.ts",
  "packages/quorate/test/server/{console/data,grpc-requests,health,options,pipeline}.test.ts",
  "packages/quorate/test/{cli/etcd/listeners,client/connect,client/outcome,client/tls,embedded/pause-checks}.test.ts",
  "packages/raft/test/platform/{discover,monitoring,tls-files}.test.ts",
  "packages/raft/test/runtime/{divergence,log/log-joint,offline/recover,process/shared-log}.test.ts",
  "packages/quorate/test/transport/{floods,fuzz,stream-data}.test.ts",
  "packages/quorate/test/{embedded/host-process,faults/seeds}.test.ts",
  "test/architecture/{consumer,published,release,server-modules}.test.ts",
  "packages/raft/test/check/{budget,html,objects,random}.test.ts",
  "test/mutants/command.test.ts",
  "packages/raft/test/platform/{recover,tls-node}.test.ts",
  "packages/raft/test/proof/{fifty-starts,killed-leader,order,repair,sigstop,stalled-disk,strace,user-code}.test.ts",
  "packages/raft/test/runtime/discovery/{copies,replicas}.test.ts",
  "packages/raft/test/runtime/group/sessions/table-random.test.ts",
  "packages/raft/test/runtime/log/{disk-faults-cluster,disk-faults-log,log,log-damaged,log-history,log-reader}.test.ts",
  "packages/raft/test/runtime/offline/{disaster,recover-damaged}.test.ts",
  "packages/raft/test/runtime/process/other-names.test.ts",
  "packages/raft/test/runtime/{bounds,log-trimming,one-pass-restore,snapshot-throttling}.test.ts",
  "packages/raft/test/runtime/{durable,log/repair-interrupted,offline/repeated,raft-host}.test.ts",
  "packages/raft/test/runtime/{log/disk-faults-node,process/group-files,snapshot-body,snapshot-turns,wire/payload}.test.ts",
  "packages/raft/test/{machine/model,machine/repair,machine/versioned,platform/versioned-machine,sim/old-names}.test.ts",
  "packages/raft/test/sim/versioned/**",
  "packages/raft/test/sim/{crash-points,deployment,groups,reference}/**",
  "packages/raft/test/sim/{determinism,leases,long-commands,pauses,power,power-more,programs,request-numbers}.test.ts",
  "packages/raft/test/{core/random-cluster,platform/membership,platform/ownership,platform/tls}.test.ts",
];
/** These files leave no global state, sockets or processes behind, so they share workers and load each module only once. */
const PURE = [
  "test/architecture/**/*.test.ts",
  "packages/raft/test/{check,core,machine,runtime,sim}/**/*.test.ts",
  "packages/quorate/test/{protocol,store}/**/*.test.ts",
];
/** Quick tests in these folders open sockets, but close them again. They share workers too, unless they change global state. */
const SHARED = [
  ...["cli", "released", "server", "transport"].map((folder) => `packages/quorate/test/${folder}`),
  ...["platform", "released"].map((folder) => `packages/raft/test/${folder}`),
];
const CHANGES_GLOBALS = /\bvi\.|\bprocess\.(on|once|chdir|env\[.*\] =)|setPauseChecks|client\/(warnings|ways|scripted-cluster)/;
const ALL = ["test/**/*.test.ts", "packages/*/test/**/*.test.ts", "examples/**/*.test.ts", "bench/**/*.test.ts"];
const isAll = process.env["TESTS"] === "all" || process.argv.some((word) => word.endsWith(".test.ts"));
/** Space-separated patterns of further files to leave out. Vitest's own `--exclude` does not apply to projects. */
const EXCEPT = process.env["TESTS_EXCEPT"]?.match(/\S+/g) ?? [];
const EXCLUDED = ["**/node_modules/**", "**/dist/**", ...EXCEPT, ...(isAll ? [] : LONG)];

const isLong = createFilter(LONG, null, { resolve: false });
const sharedFiles = SHARED.map((folder) => resolve(import.meta.dirname, folder))
  .filter((folder) => existsSync(folder))
  .flatMap((folder) => readdirSync(folder, { recursive: true, encoding: "utf8" }).map((file) => resolve(folder, file)))
  .filter((path) => path.endsWith(".test.ts") && !CHANGES_GLOBALS.test(readFileSync(path, "utf8")))
  .map((path) => relative(import.meta.dirname, path).replaceAll("\\", "/"))
  .filter((path) => !isLong(path));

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
    const source = resolve(dirname(importer), specifier);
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
      { extends: true, test: { name: "pure", include: [...PURE, ...sharedFiles], exclude: EXCLUDED, isolate: false } },
      { extends: true, test: { name: "real", include: ALL, exclude: [...EXCLUDED, ...PURE, ...sharedFiles] } },
    ],
    server: { deps },
    pool: "forks",
    maxWorkers: 2,
    retry: 0,
    // These limits only catch hangs.
    testTimeout: 120_000,
    hookTimeout: 120_000,
    teardownTimeout: 30_000,
    allowOnly: false,
    passWithNoTests: false,
    reporters: ["default", new CountReporter()],
  },
});
