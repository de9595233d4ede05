// Builds the load of `npm run bench -- follower-restart` with Go, once, and prints where it is.
import { fileURLToPath } from "node:url";
import { buildGoProgram } from "./go-program.mjs";

const source = fileURLToPath(new URL("../bench/src/go-load/main.go", import.meta.url));
try {
  console.log(buildGoProgram({ name: "go-load", source, module: "go.etcd.io/etcd/client/v3", version: "3.7.4" }));
} catch (error) {
  console.error(error instanceof Error ? error.message : String(error));
  process.exitCode = 1;
}
