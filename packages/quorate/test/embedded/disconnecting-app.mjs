// A worker of node:cluster opens a store, and keeps running after it was disconnected from its primary, until its input ends.
import cluster from "node:cluster";
import { openStore } from "quorate";

if (cluster.isPrimary) {
  const worker = cluster.fork();
  worker.on("message", () => worker.disconnect());
  worker.on("disconnect", () => console.log("disconnected"));
} else {
  await openStore({ directory: String(process.argv[2]) });
  process.send?.("open");
  process.stdin.on("end", () => process.exit()).resume();
}
