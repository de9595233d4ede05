/**
 * Tests a state machine in the simulator, which injects crashes, power failures and partitions into clusters in one thread.
 *
 *   node simulate.js               simulates the correct state machine, and finds no failure
 *   node simulate.js forgetful     simulates one with incomplete snapshots, and prints a timeline of the failure
 */
import { simulate } from "@quorate/raft/sim";
import { tickets } from "./tickets.js";

const workload = tickets(process.argv[2] === "forgetful");
const { runs, events, failure } = simulate({ workload, seeds: 30 });
if (failure === null) console.log(`${runs} runs, ${events} events: nothing found`);
else console.log(failure.timeline.join("\n"));
process.exitCode = failure === null ? 0 : 1;
