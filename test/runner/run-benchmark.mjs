// `npm run bench -- <name> [options]` builds the project and runs one benchmark. Without a name, it lists the benchmarks.
import { build, runProgram, select } from "./launcher.mjs";

const BENCHMARKS = {
  users: {
    about: "locks, puts, latency, restarts and idle cost, compared with etcd, Redlock and PostgreSQL",
    program: "bench/dist/users.js",
  },
  libraries: { about: "the library's commits, compared with hashicorp/raft and Dragonboat", program: "bench/dist/libraries.js" },
  throughput: { about: "commits, reads and restarts, compared with etcd", program: "bench/dist/main.js" },
  against: { about: "CPU time per commit, compared with an older revision", program: "bench/dist/against.js" },
  calls: { about: "JavaScript function calls per put; fails above a limit", program: "bench/dist/calls.js" },
  failover: { about: "how long writes pause after the leader is killed, compared with etcd", program: "bench/dist/failover.js" },
  "follower-restart": {
    about: "failed puts of etcd's Go client while a follower restarts, compared with etcd",
    program: "bench/dist/follower-restart.js",
  },
  "catch-up": { about: "how long a new member takes to catch up with 1 GiB of state", program: "bench/dist/catch-up.js" },
  leases: { about: "the cost of 10,000 leases, compared with etcd", program: "bench/dist/leases.js" },
  watch: { about: "events per second to 100 watchers of one key, compared with etcd", program: "bench/dist/watch.js" },
  embedding: { about: "the cost of pause checks, shared and thread, and takeover time", program: "bench/dist/embedding.js" },
  "idle-jobs": { about: "the CPU time of 2,000 idle jobs", program: "bench/dist/idle-jobs.js" },
  console: { about: "the web console's requests on a large store", program: "bench/dist/console.js" },
  machines: { about: "commands, snapshots and scans of a large defineMachine state", program: "bench/dist/machines.js" },
  groups: { about: "the cost of 1,000 idle Raft groups", program: "bench/dist/groups.js" },
};

const given = process.argv.slice(2);
// Options without a name, as in `npm run bench -- --only grpc`, belong to the throughput benchmark.
const isUnnamed = given[0]?.startsWith("--") === true && given[0] !== "--help";
const [name, ...args] = isUnnamed ? ["throughput", ...given] : given;
const { program } = select("bench", BENCHMARKS, name);
build();
await runProgram(program, args);
