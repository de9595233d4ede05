// `node test/tools/build-go-groups.mjs VERSION` builds the Dragonboat host of the `groups` benchmark with Go, once, and prints the path.
import { fileURLToPath } from "node:url";
import { buildGoProgram } from "./go-program.mjs";

const source = fileURLToPath(new URL("../../bench/src/go-groups/main.go", import.meta.url));
try {
  console.log(
    buildGoProgram({ name: "go-groups", source, module: "github.com/lni/dragonboat/v3", version: process.argv[2] ?? "" }),
  );
} catch (error) {
  console.error(error instanceof Error ? error.message : String(error));
  process.exitCode = 1;
}
