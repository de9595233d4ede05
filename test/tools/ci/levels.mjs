// The shell commands of the three levels above `npm test`. They do not depend on the commit or on the time left.
import { LAST_RELEASE } from "@quorate/test-support";

/** The seeded bugs run in parts, so that an interrupted check repeats only one. */
const MUTANT_PARTS = 4;
/** The seeded bugs that the simulation of hosts must catch by itself, besides QU19, which has no other test. */
const CAUGHT_ON_HOSTS = [
  "EL01,EL03,EL04,EL07,EL11,EL24,EL43",
  "RC01,RC02,RC03,RC06,RC08,RC12,RC23",
  "MB02,SN04,SN06,QU01",
  "RD01,RD02,RD03,RD04,RD05,RD06,RD09,LE09",
].join();

/** @param {string} words the name and the options of one of the suites that `npm run suite` lists */
const suite = (words) => `npm run suite --silent -- ${words}`;
/** @param {string} words */
const simulate = (words) => `npm run simulate --silent -- ${words}`;
/** These steps hardly depend on timing, so they can take the CPU time that real processes leave. @param {string} step */
const inBackground = (step) => `nice -n 15 ${step}`;

/** On GitHub, TEST_SHARD divides the slow tests among several jobs. */
const SHARD = '--shard "$TEST_SHARD"';

/** These steps use one core, and do not depend on timing. The build has already checked the types. */
const STATIC_CHECKS = [
  "npm run lint --silent",
  "npm run generate --silent -- --check",
  "if command -v actionlint >/dev/null; then actionlint; else echo 'skipped: actionlint is not installed'; fi",
  suite("install --from tarballs"),
];
const QUICK_TESTS = "TESTS=quick npm test --silent";
/** They include the released data, and a sample of each simulation. */
const SLOW_TESTS = `TESTS=slow npm test --silent -- ${SHARD}`;

/** The tests of logging out need Chromium's own protocol, so they are left out. */
const PAGE_TESTS = ["playground/browser", "console/page", "console/login", "console/cluster"];
const IN_FIREFOX = `TEST_BROWSER=firefox npm test --silent -- --maxWorkers 1 ${PAGE_TESTS.map((name) => `packages/console/test/${name}.slow.test.ts`).join(" ")}`;

const PACKAGING = [
  "npm run site --silent",
  ...["package", "install --from git", "loaders", "certificates"].map(suite),
  suite("portability --only esm,windows --scenarios embedded"),
  suite("portability --only pnpm,bun,deno --scenarios contexts,paused"),
  suite("heap --only node --scenarios install,migrate,grow"),
];

/** These steps often wait for timeouts and elections. */
const COMPATIBILITY = [`upgrade --from ${LAST_RELEASE}`, "contract", "partitions --short"].map(suite);

/** These steps compare CPU times and pauses, or put a fixed load on real hosts, so nothing runs beside them. */
const MEASUREMENTS = [
  `npm run bench --silent -- against ${LAST_RELEASE} --limit 1.3`,
  "npm run bench --silent -- calls",
  suite("guest --sample"),
];

/** run-steps.mjs draws FIRST_SEED. */
const NEW_SEEDS = '--first-seed "$FIRST_SEED"';
const SIMULATIONS = [
  simulate(`${NEW_SEEDS} --seeds 1000 --coverage`),
  ...["power", "crash", "recovery", "reference", "groups", "slow", "store", "client-simulation", "drafts"].map((name) =>
    suite(`${name} ${NEW_SEEDS}`),
  ),
  ...["versioned", "deployment"].map((name) => suite(`${name} ${NEW_SEEDS} --seeds 200`)),
];

const SELF_TESTS = [
  ...Array.from({ length: MUTANT_PARTS }, (_, index) => suite(`mutants --part ${index + 1}/${MUTANT_PARTS}`)),
  suite(`mutants --test sim/groups/random-hosts --only ${CAUGHT_ON_HOSTS}`),
  suite("mutation --min-score 90"),
];

/** These wait in real time. */
const RESILIENCE = [
  ...["guest --loads idle", "guest --loads light", "memory", "growth", "kill --kills 50", "billing", "watches --leaders 30"],
  ...[`faults ${NEW_SEEDS} --seeds 200`, "members", "discovery", "pm2", "partitions --kinds quorate", "heap"],
].map(suite);

/** Other people's software. Several of these use fixed ports, so they are in one list. */
const ENVIRONMENTS = [
  ...['differential --seed "$FIRST_SEED" --requests 200000', "etcdctl", "etcd-common", "robustness", "h2spec", "grpc", "clients"],
  ...[
    "patroni",
    "migration",
    "kubernetes",
    "manifests",
    "containers",
    "install --from git --npm 12.2.3",
    "frameworks",
    "portability",
  ],
].map(suite);

/**
 * A level runs one stage after another, and the lists of a stage side by side. `stepSeconds` only catches hangs.
 * @type {Record<"ci" | "release" | "long", { stepSeconds: number, stages: readonly (readonly (readonly string[])[])[] }>}
 */
export const LEVELS = {
  ci: {
    stepSeconds: 3600,
    stages: [[[...STATIC_CHECKS, simulate("--first-seed 1 --seeds 3 --jobs 1")], [QUICK_TESTS]], [[SLOW_TESTS]]],
  },
  release: {
    stepSeconds: 3600,
    stages: [
      // Some tests are skipped without etcd 3.7.
      [["node test/tools/build-etcd.mjs 3.7.5", QUICK_TESTS], STATIC_CHECKS],
      [[`WITHOUT_CONTRACT=1 ${SLOW_TESTS}`]],
      [[...PACKAGING, simulate("--first-seed 1 --seeds 50 --jobs 1")], COMPATIBILITY],
      [[IN_FIREFOX, ...MEASUREMENTS]],
    ],
  },
  long: {
    stepSeconds: 7200,
    // The drills put a fixed load on six hosts, whose calls time out if other suites take the cores.
    stages: [[[suite("drills")]], [RESILIENCE, ENVIRONMENTS, SIMULATIONS.map(inBackground), SELF_TESTS.map(inBackground)]],
  },
};
