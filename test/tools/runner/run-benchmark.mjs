// `npm run bench -- <name> [options]` builds the project and runs one benchmark. Without a name, it lists the benchmarks.
import { build, runProgram, select } from "./launcher.mjs";

const BENCHMARKS = {
  users: {
    about: "locks, puts, latency, restarts and idle cost, compared with etcd, Redlock and PostgreSQL",
    program: "bench/dist/users.js",
  },
  libraries: { about: "the library's commits, compared with hashicorp/raft and Dragonboat", program: "bench/dist/libraries.js" },
  steady: {
    about: "latency at a fixed rate of writes, compared with those libraries and etcd; needs Go",
    program: "bench/dist/steady.js",
  },
  against: { about: "CPU time per commit, compared with an older revision", program: "bench/dist/against.js" },
  calls: { about: "JavaScript function calls per put, compared with the last release", program: "bench/dist/calls.js" },
  failover: { about: "how long writes pause after the leader is killed, compared with etcd", program: "bench/dist/failover.js" },
  "follower-restart": {
    about: "failed puts of etcd's Go client while a follower restarts, compared with etcd",
    program: "bench/dist/follower-restart.js",
  },
  embedding: { about: "the cost of pause checks, shared and thread, and takeover time", program: "bench/dist/embedding.js" },
  console: { about: "the web console's requests on a large store", program: "bench/dist/console.js" },
  machines: { about: "commands, snapshots and scans of a large defineMachine state", program: "bench/dist/machines.js" },
  "http-spike": { about: "a spike of HTTP clients that retry, on examples/seats", program: "bench/dist/http-spike.js" },
  groups: { about: "many Raft groups: idle, busy, and while a host is lost; needs Go", program: "bench/dist/groups.js" },
};

const [name, ...args] = process.argv.slice(2);
const { program } = select("bench", BENCHMARKS, name);
build();
await runProgram(program, args);
