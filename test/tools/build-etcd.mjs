// `node test/tools/build-etcd.mjs 3.7.4` builds that version of etcd with Go, once, and prints where it is: for `npm run bench`.
import { buildGoProgram } from "./go-program.mjs";

const [version = ""] = process.argv.slice(2);
if (!/^\d+\.\d+\.\d+$/.test(version)) {
  console.error(`give a version, such as 3.7.4${version === "" ? "" : `, not ${version}`}`);
  process.exit(2);
}
const server = "go.etcd.io/etcd/server/v3";
console.log(buildGoProgram({ name: "etcd", package: server, module: server, version }));
