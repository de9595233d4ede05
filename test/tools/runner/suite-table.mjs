// The suites of `npm run suite`, which lists each `about`. `--help` also prints the suite's options and `notes`.

/**
 * A suite that runs test files with Vitest. Each option sets an environment variable that the tests read.
 * @typedef {object} VitestSuite
 * @property {string} about
 * @property {string} [notes] what the suite needs, and what it requires to pass
 * @property {readonly string[]} files
 * @property {Readonly<Record<string, string>>} [numbers] options that take a positive integer, and their variables
 * @property {Readonly<Record<string, string>>} [executables] options that take the name or path of a program, and their variables
 * @property {Readonly<Record<string, string>>} [env] values of the variables unless an option overrides them
 * @property {readonly Parameters<typeof import("../go-program.mjs").buildGoProgram>[0][]} [goPrograms] built into the cache first
 */

/**
 * A suite with a program of its own, which parses the options.
 * @typedef {object} ProgramSuite
 * @property {string} about
 * @property {string} [notes] what the suite needs, and what it requires to pass
 * @property {string} program
 * @property {string} [synopsis] the options, for --help. Without it, the program handles --help itself.
 */

const RAFT = "packages/raft/test";
const QUORATE = "packages/quorate/test";
const ETCD_SERVER = "go.etcd.io/etcd/server/v3";

/** @type {Readonly<Record<string, VitestSuite | ProgramSuite>>} */
export const SUITES = {
  architecture: { about: "import rules, package manifests, links and generated pages", files: ["test/architecture"] },
  power: {
    about: "simulated clusters lose power",
    files: [`${RAFT}/sim/power.slow.test.ts`, `${RAFT}/sim/power-more.slow.test.ts`],
    numbers: { seeds: "POWER_SEEDS", "first-seed": "POWER_FIRST_SEED" },
    env: { POWER_SEEDS: "1000" },
  },
  crash: {
    about: "a simulated crash after every disk operation",
    notes: "A seed takes about 50 minutes.",
    files: [`${RAFT}/sim/crash-points`],
    numbers: { seeds: "CRASH_SEEDS", "first-seed": "CRASH_FIRST_SEED" },
    env: { CRASH_SEEDS: "1" },
  },
  recovery: {
    about: "a simulated operator prepares, cancels, recovers, restores and restarts, with a crash at every step",
    notes: "Only one cluster may acknowledge writes.",
    files: [`${RAFT}/runtime/offline/in-place`],
    numbers: { seeds: "RECOVERY_SEEDS", "first-seed": "RECOVERY_FIRST_SEED" },
    env: { RECOVERY_SEEDS: "1000" },
  },
  drills: {
    about:
      "every kind of member is backed up, restored, recovered and replaced, and mistakes are repaired as the messages advise",
    notes:
      "No acknowledged write may be lost. Also cuts the power at every step of restoring a group, and takes the objects\n" +
      "example through deploys, a rollback, changes of its hosts and a kill. Backups of objects that pay each other\n" +
      "must restore to the exact total.",
    files: [
      `${RAFT}/e2e/drills.slow.test.ts`,
      `${QUORATE}/e2e/drills.slow.test.ts`,
      `${QUORATE}/e2e/mistakes.suite.test.ts`,
      `${RAFT}/runtime/host/restore-group.slow.test.ts`,
      `${RAFT}/e2e/messages-drill.suite.test.ts`,
      "examples/test/objects-drill.suite.test.ts",
    ],
  },
  reference: {
    about: "a model written from the paper must accept every step of simulated clusters",
    files: [`${RAFT}/sim/reference/reference.slow.test.ts`],
    numbers: { seeds: "REFERENCE_SEEDS", "first-seed": "REFERENCE_FIRST_SEED" },
    env: { REFERENCE_SEEDS: "100" },
  },
  groups: {
    about: "many Raft groups per process, under simulated faults and without any",
    notes:
      "After the faults, hosts are taken down one by one. Groups with a quorum must quiesce, and every other group must\n" +
      "lose its leader.",
    files: [`${RAFT}/sim/groups`],
    numbers: { seeds: "GROUP_SEEDS", "first-seed": "GROUP_FIRST_SEED" },
    env: { GROUP_SEEDS: "200" },
  },
  slow: {
    about: "simulated clusters under load on slow links and disks must keep their leader, serve reads and repeat no transfer",
    notes:
      "In the published range, light callers must overtake heavy ones, followers must catch up, and the bytes sent must\n" +
      "stay within 20% of those needed. Below that range, a choked leader must be replaced, a choked follower must cause no\n" +
      "election, and uniformly slow links must still commit large commands. At up to ten times the CPU capacity, after the\n" +
      "first seconds, commands must be acknowledged at 70% of capacity or more, and at most 5% of commits may have an\n" +
      "unknown outcome.",
    files: [`${RAFT}/sim/slow`],
    numbers: { seeds: "SLOW_SEEDS", "first-seed": "SLOW_FIRST_SEED" },
    env: { SLOW_SEEDS: "1000" },
  },
  store: {
    about: "the expiry of the key-value store's leases, under simulated faults",
    notes:
      "A lease must never expire early, or be renewed after its expiry. Abandoned leases must expire even under constant\n" +
      "leader changes.",
    files: [`${QUORATE}/sim/leases.slow.test.ts`],
    numbers: { seeds: "LEASE_SEEDS", "first-seed": "LEASE_FIRST_SEED" },
    env: { LEASE_SEEDS: "200" },
  },
  "client-simulation": {
    about: "the real client, with its locks, jobs, watches and sessions, in simulated processes under faults",
    files: [`${QUORATE}/sim/client.slow.test.ts`],
    numbers: { seeds: "CLIENT_SEEDS", "first-seed": "CLIENT_FIRST_SEED" },
    env: { CLIENT_SEEDS: "500" },
  },
  versioned: {
    about: "versioned state machines under simulated faults, rolling deploys and rollbacks",
    files: [`${RAFT}/sim/versioned`],
    numbers: { seeds: "VERSIONED_SEEDS", "first-seed": "VERSIONED_FIRST_SEED" },
    env: { VERSIONED_SEEDS: "1000" },
  },
  drafts: {
    about: "generated programs and real libraries, on the state of a machine and on plain data",
    files: [
      `${RAFT}/machine/differential.slow.test.ts`,
      `${RAFT}/machine/libraries.slow.test.ts`,
      `${RAFT}/machine/model.slow.test.ts`,
      `${RAFT}/machine/one-pass.test.ts`,
      `${RAFT}/machine/pending-tree.test.ts`,
    ],
    numbers: { seeds: "DIFFERENTIAL_SEEDS", "first-seed": "DIFFERENTIAL_FIRST_SEED" },
    env: { DIFFERENTIAL_SEEDS: "1000" },
  },
  deployment: {
    about: "simulated self-managing clusters under deploys, scaling, lost disks and faults",
    files: [`${RAFT}/sim/deployment`],
    numbers: { seeds: "DEPLOYMENT_SEEDS", "first-seed": "DEPLOYMENT_FIRST_SEED" },
    env: { DEPLOYMENT_SEEDS: "1000" },
  },
  discovery: {
    about: "real replicas find each other through DNS, and are deployed, scaled and killed under load",
    files: [`${QUORATE}/discovery/deployments.suite.test.ts`],
  },
  kill: {
    about: "servers are killed under load, and the history is checked for linearizability",
    files: [`${QUORATE}/e2e/kill.slow.test.ts`, `${QUORATE}/client/failover.slow.test.ts`],
    numbers: { kills: "KILLS" },
    env: { KILLS: "200", LEADER_KILLS: "20" },
  },
  billing: {
    about: "a job bills each customer exactly once while its replicas are restarted",
    files: [`${QUORATE}/e2e/billing.slow.test.ts`],
    numbers: { restarts: "BILLING_RESTARTS" },
    env: { BILLING_RESTARTS: "10" },
  },
  watches: {
    about: "leaders are killed and paused while clients watch and hold locks",
    files: [`${QUORATE}/e2e/watches.slow.test.ts`],
    numbers: { leaders: "LEADERS" },
    env: { LEADERS: "100" },
  },
  members: {
    about: "every server of a cluster is replaced under load",
    notes: "Writes must not pause for more than two election timeouts.",
    files: [`${QUORATE}/e2e/replace.slow.test.ts`],
    numbers: { rounds: "ROUNDS" },
    env: { ROUNDS: "1", GAP: "1" },
  },
  growth: {
    about: "one key is overwritten continuously on servers with little memory, and a simulated member works for a day",
    notes: "Each of the three servers has 400 MB of memory, and none may exit.",
    files: [
      `${QUORATE}/e2e/growth.suite.test.ts`,
      `${QUORATE}/server/overwriting.slow.test.ts`,
      `${QUORATE}/server/retention.slow.test.ts`,
    ],
    numbers: { megabytes: "MEGABYTES", "onces-per-minute": "ONCES_PER_MINUTE" },
    env: { MEGABYTES: "2000", SIMULATED_SECONDS: "3600", ONCES_PER_MINUTE: "900" },
  },
  memory: {
    about: "an embedded store under steady once calls must stop growing, in memory and on disk",
    program: `${QUORATE}/embedded/steady-memory.mjs`,
    synopsis: "[--minutes <n, default 20>] [--rate <calls per second, default 150>]",
  },
  faults: {
    about: "the client behind a proxy that injects faults",
    notes: "Checks every outcome and watch against the history, and every lock for overlap.",
    files: [`${QUORATE}/faults/seeds.slow.test.ts`],
    numbers: { seeds: "FAULT_SEEDS", "first-seed": "FAULT_FIRST_SEED" },
    executables: { etcd: "FAULT_ETCD" },
    env: { FAULT_SEEDS: "500" },
  },
  partitions: {
    about: "network partitions between servers in network namespaces",
    notes:
      "Prints outages and catch-up times, compared with etcd's. Takes 15 minutes, or 1 with --short. Needs nftables, and\n" +
      "root or user namespaces.",
    program: "test/resilience/partitions/run.mjs",
    synopsis: "[--short] [--shapes follower,all] [--seconds 3,13] [--kinds quorate,etcd]",
  },
  upgrade: {
    about: "a rolling upgrade from an older revision, and back",
    notes:
      "Both builds also share a job, a versioned machine and the groups of a host. The default revision is the parent\n" +
      "commit.",
    program: "test/compatibility/upgrade/run.mjs",
    synopsis: "[--from <revision or built checkout>]",
  },
  differential: {
    about: "random requests to etcd and to Quorate, whose responses must match",
    notes: "Needs etcd and Go.",
    files: [`${QUORATE}/server/beside-etcd.slow.test.ts`, `${QUORATE}/server/auth-beside-etcd.slow.test.ts`],
    numbers: { requests: "BESIDE_REQUESTS", "auth-requests": "BESIDE_AUTH_REQUESTS", seed: "BESIDE_SEED" },
    executables: { etcd: "BESIDE_ETCD" },
    env: { BESIDE_REQUESTS: "1000000", BESIDE_AUTH_REQUESTS: "50000" },
    goPrograms: [{ name: "etcd", package: ETCD_SERVER, module: ETCD_SERVER, version: "3.7.5" }],
  },
  contract: {
    about: "the client against Quorate, the installed etcd and etcd 3.7, with and without TLS",
    notes: "Needs Go.",
    program: "test/compatibility/contract/run.mjs",
    synopsis: "",
  },
  pm2: {
    about: "four workers share a directory under PM2, and are reloaded and killed",
    notes: "No worker may crash, lose a lock or miss a change.",
    program: "test/environments/pm2/run.mjs",
    synopsis: "",
  },
  manifests: {
    about: "the example manifests are validated by kube-apiserver and Docker Compose",
    notes: "Needs conda-forge's kubernetes-server, kubernetes-client and docker-compose.",
    files: [`${QUORATE}/deploy/manifests.suite.test.ts`],
    executables: { apiserver: "MANIFESTS_APISERVER", controllers: "MANIFESTS_CONTROLLERS", compose: "MANIFESTS_COMPOSE" },
    env: {
      MANIFESTS_APISERVER: "kube-apiserver",
      MANIFESTS_CONTROLLERS: "kube-controller-manager",
      MANIFESTS_COMPOSE: "docker-compose",
    },
  },
  containers: {
    about: "the example image, Compose file and manifests are operated on real Docker and Kubernetes, under writes",
    notes:
      "Needs root, mmdebstrap, micromamba, cgroup v1, and a kernel with user namespaces, overlayfs, bridges and netfilter.\n" +
      "To run the steps by hand, see test/environments/containers/lab.sh.",
    program: "test/environments/containers/run.mjs",
    synopsis: "[--only servers,app,compose] [--directory <path>]",
  },
  etcdctl: {
    about: "etcdctl 3.5 and 3.6, and etcd's Go client",
    notes: "Needs Go.",
    program: "test/compatibility/etcdctl/run.mjs",
    synopsis: "",
  },
  "etcd-common": {
    about: "etcd's own tests/common, against quorate etcd and against etcd",
    notes: "Needs Go. etcd's results are cached until --only etcd repeats them.",
    program: "test/compatibility/etcd-common/run.mjs",
    synopsis: "[--run <regular expression>] [--only quorate|etcd]",
  },
  robustness: {
    about: "etcd's robustness checker, against three quorate etcd members under faults",
    notes: "Needs Go 1.26. Failed rounds are kept in quorate-findings/robustness.",
    program: "test/resilience/robustness/run.mjs",
    synopsis: "[--rounds <regular expression for fault/workload>] [--count <n>] [--etcd <program>]",
  },
  grpc: {
    about: "gRPC clients in several languages, curl and h2load",
    notes: "Skips the languages whose tools are missing.",
    program: "test/compatibility/grpc/run.mjs",
    synopsis: "[--only python,java]",
  },
  clients: {
    about: "the test suites of etcd's clients for Node.js, Python and Rust",
    notes: "Needs Git, OpenSSL, Python, Cargo, protoc, etcdctl, and root or user namespaces.",
    program: "test/compatibility/clients/run.mjs",
    synopsis: "[--only node,python,rust]",
  },
  patroni: {
    about: "Patroni fails over between two PostgreSQL servers, on Quorate and on etcd",
    notes: "Needs Python with pip, and PostgreSQL's server.",
    program: "test/compatibility/patroni/run.mjs",
    synopsis: "[--only quorate,etcd] [--etcd <program>] [--postgres <directory>]",
  },
  migration: {
    about: "keys with history, leases and users go from etcd to Quorate and back",
    notes: "Needs Go.",
    program: "test/compatibility/migration/run.mjs",
    synopsis: "[--keys <n>]",
  },
  kubernetes: {
    about: "kube-apiserver is migrated from etcd to Quorate and back, and survives a leader kill",
    notes: "Needs Go, OpenSSL, and micromamba or --apiserver.",
    program: "test/compatibility/kubernetes/run.mjs",
    synopsis: "[--apiserver <program>]",
  },
  h2spec: {
    about: "HTTP/2 conformance",
    notes: "Needs Go.",
    program: "test/compatibility/h2spec/run.mjs",
    synopsis: "",
  },
  install: {
    about: "the packages are installed from tarballs and from git, and used",
    program: "test/environments/install/run.mjs",
    synopsis: "[--from tarballs|git] [--npm <version>] [--port-shift <n>]",
  },
  frameworks: {
    about: "the NestJS, Next.js and Fastify examples are installed, built, tested, reloaded and shut down",
    program: "test/environments/frameworks/run.mjs",
    synopsis: "[--only nestjs,nextjs,fastify] [--from tarballs|git]",
  },
  loaders: {
    about: "state machines and test clusters work from the installed package, under tsx, test runners and a minifier",
    program: "test/environments/loaders/run.mjs",
    synopsis: "",
  },
  package: {
    about: "publint and arethetypeswrong check the packed packages",
    program: "test/environments/package/run.mjs",
    synopsis: "",
  },
  heap: {
    about: "snapshot installs, migrations and a growing state in a small heap, on several runtimes",
    notes: "The heap has 96 MiB. Healthy programs must not trigger the heap checks.",
    program: "test/resilience/heap/run.mjs",
    synopsis: "[--only node,bun,deno] [--scenarios install,migrate,grow,…]",
  },
  guest: {
    about: "an application's memory, descriptors, timers, CPU time and event loop stay flat beside a member, for ten minutes",
    notes:
      "The application must sustain at least half its request rate, and close must release every resource. Takes 65 minutes\n" +
      "on an otherwise idle machine, or 2 with --sample.",
    program: "test/resilience/guest/run.mjs",
    synopsis: "[--sample] [--kinds node,host,replica,store] [--loads idle,light] [--heaps 256,512,default] [--seconds 600]",
  },
  portability: {
    about: "an application runs with pnpm, as esbuild bundles, on Bun and Deno, and on an emulation of Windows",
    notes: "Needs OpenSSL.",
    program: "test/environments/portability/run.mjs",
    synopsis: "[--only pnpm,pnpm10,esm,cjs,windows,bun,deno] [--scenarios embedded,connect,…]",
  },
  certificates: {
    about: "certificates get the same verdicts, and TLS failures the same explanations, on Node.js, Bun and Deno",
    program: "test/environments/certificates/run.mjs",
    synopsis: "[--only node,bun,deno]",
  },
  mutants: { about: "seeded bugs, each of which a test must catch", program: "test/self-test/mutants/program/dist/main.js" },
  mutation: {
    about: "mechanical edits of the core or of one file, which its tests should catch",
    program: "test/self-test/mutation/run.mjs",
    synopsis: "[<file or folder>] [--tests <file or folder>]… [--sample <n>] [--min-score <percent>] [--resume]",
  },
};
