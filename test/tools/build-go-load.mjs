// `node test/tools/build-go-load.mjs [go-puts]` builds a load generator of the benchmarks with Go, once, and prints where it is.
import { fileURLToPath } from "node:url";
import { buildGoProgram } from "./go-program.mjs";

const [name = "go-load"] = process.argv.slice(2);
const source = fileURLToPath(new URL(`../../bench/src/${name}/main.go`, import.meta.url));
try {
  console.log(buildGoProgram({ name, source, module: "go.etcd.io/etcd/client/v3", version: "3.7.5" }));
} catch (error) {
  console.error(error instanceof Error ? error.message : String(error));
  process.exitCode = 1;
}
