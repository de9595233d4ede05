// `node test/tools/build-go-raft.mjs VERSIONS` builds the peers of the `libraries` benchmark with Go, once, and prints the path.
// VERSIONS lists those of hashicorp/raft, raft-wal and Dragonboat, separated by commas.
import { fileURLToPath } from "node:url";
import { buildGoProgram } from "./go-program.mjs";

const [version = "", wal, dragonboat] = (process.argv[2] ?? "").split(",");
const source = fileURLToPath(new URL("../../bench/src/go-raft/main.go", import.meta.url));
const others = [`github.com/hashicorp/raft-wal v${wal}`, `github.com/lni/dragonboat/v3 v${dragonboat}`];
try {
  console.log(buildGoProgram({ name: "go-raft", source, module: "github.com/hashicorp/raft", version, others }));
} catch (error) {
  console.error(error instanceof Error ? error.message : String(error));
  process.exitCode = 1;
}
