// The shell commands of the two levels above `npm test`. They do not depend on the commit or on the time left.

/** The releases from which a cluster upgrades without downtime, newest first. */
const RELEASES = ["2fec43b9"];
/** The packages require Node.js 26, but a clone still starts and passes its quick tests on the oldest version that 0.13.0 supports. */
const OLDEST_NODE = "20.19";
/** The seeded bugs take hours, so they run in parts, and an interrupted check repeats only one. */
const MUTANT_PARTS = 12;
/** The seeded bugs that the simulation of hosts must catch by itself, besides QU19, which has no other test. */
const CAUGHT_ON_HOSTS = [
  "EL01,EL03,EL04,EL07,EL11,EL24,EL43",
  "RC01,RC02,RC03,RC06,RC08,RC12,RC23",
  "MB02,SN04,SN06,QU01",
  "RD01,RD02,RD03,RD04,RD05,RD06,RD09,LE09",
].join();

/** @param {string} words the name and the options of one of the suites that `npm run suite` lists */
const suite = (words) => `npm run suite --silent -- ${words}`;

/** These steps mostly use one core, and do not depend on timing. */
const STATIC_CHECKS = [
  "npm run lint --silent",
  "npm run generate --silent -- --check",
  "npm run site --silent",
  "if command -v actionlint >/dev/null; then actionlint; else echo 'skipped: actionlint is not installed'; fi",
  suite("package"),
  suite("install --from tarballs"),
];

/** These steps often wait for timeouts and elections, and the last one waits the most. */
const COMPATIBILITY = [...RELEASES.map((release) => suite(`upgrade --from ${release}`)), suite("contract")];

/** On GitHub, TEST_SHARD divides the slow tests among several jobs. */
const SHARD = '--shard "$TEST_SHARD"';

/** The slow tests that need only CPU time, such as the simulations. In CI, they use the cores while other steps wait. */
const PURE_TESTS = `TESTS=slow npm test --silent -- --project pure --maxWorkers 100% ${SHARD}`;

const TESTS = [
  "TESTS=quick npm test --silent",
  // Some of these tests are skipped without etcd 3.7.
  `node test/tools/build-etcd.mjs 3.7.5; TESTS=slow WITHOUT_CONTRACT=1 npm test --silent -- --project '!pure' ${SHARD}`,
];

/** The tests of logging out need Chromium's own protocol, so they are left out. */
const PAGE_TESTS = ["playground/browser", "console/page", "console/login", "console/cluster"];
const IN_FIREFOX = `TEST_BROWSER=firefox npm test --silent -- --maxWorkers 1 ${PAGE_TESTS.map((name) => `packages/console/test/${name}.slow.test.ts`).join(" ")}`;

/**
 * What .ci/run runs on every commit: one stage after another, and the lists of a stage side by side. The commands that are written
 * here are samples of suites that the release check runs in full.
 */
export const CI_STAGES = [
  [
    [
      ...STATIC_CHECKS,
      "npm run simulate --silent -- --first-seed 1 --seeds 3 --jobs 1",
      suite("portability --only esm,windows --scenarios embedded"),
      suite("portability --only pnpm,bun,deno --scenarios contexts,paused"),
      suite("certificates --only node,bun,deno"),
      suite("heap --only node --scenarios install,migrate,grow"),
      PURE_TESTS,
    ],
    [suite("partitions --short"), ...COMPATIBILITY],
  ],
  // This step compares CPU times and pauses, so nothing runs beside it.
  [[suite("guest --sample")]],
  [TESTS],
];
export const CI = CI_STAGES.flat(2);

/** These steps hardly depend on timing, so they can take the CPU time that real processes leave. @param {string[]} steps */
const inBackground = (steps) => steps.map((step) => `nice -n 15 ${step}`);

const SIMULATIONS = [
  "npm run simulate --silent -- --first-seed 1 --seeds 1000 --coverage",
  `bash test/environments/same-runs/run.sh ${OLDEST_NODE}`,
  ...["power", "crash", "recovery", "reference", "groups", "slow", "store", "client-simulation --seeds 500"].map(suite),
  ...["versioned --seeds 200", "drafts", "deployment --seeds 200"].map(suite),
];

const SELF_TESTS = [
  ...Array.from({ length: MUTANT_PARTS }, (_, index) => suite(`mutants --part ${index + 1}/${MUTANT_PARTS}`)),
  suite(`mutants --test sim/groups/random-hosts --only ${CAUGHT_ON_HOSTS}`),
  suite("mutation --min-score 90"),
];

const RESILIENCE = [
  ...["guest --loads idle", "guest --loads light", "memory", "growth", "kill --kills 50", "billing"],
  ...["watches --leaders 30", "faults --seeds 200", "members", "discovery", "pm2", "partitions --kinds quorate"],
].map(suite);

/** Several of these use fixed ports, so they are in one list. */
const ENVIRONMENTS = [
  ...["differential --requests 200000", "etcdctl", "etcd-common", "robustness", "h2spec", "grpc", "clients"],
  ...["patroni", "migration", "kubernetes", "manifests", "containers"],
  ...["install --from git", "install --from git --npm 12.2.3", "frameworks", "loaders", "portability", "certificates", "heap"],
].map(suite);

/** What `.ci/run --release` runs, in the same way: every suite. The architecture suite is a part of `npm test`. */
export const RELEASE_STAGES = [
  [[...STATIC_CHECKS, PURE_TESTS], COMPATIBILITY],
  [
    [
      ...TESTS,
      IN_FIREFOX,
      `bash test/tools/with-node.sh ${OLDEST_NODE} npm test --silent`,
      `npm run bench --silent -- against ${RELEASES[0]} --limit 1.3`,
      "npm run bench --silent -- calls",
      // The drills put a fixed load on six hosts, whose calls time out if other suites take the cores.
      suite("drills"),
    ],
  ],
  [RESILIENCE, ENVIRONMENTS, inBackground(SIMULATIONS), inBackground(SELF_TESTS)],
];
export const RELEASE = RELEASE_STAGES.flat(2);
