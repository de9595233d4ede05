/** `node start.js` runs the five hosts of server.ts until Ctrl-C. To restart one, end its process, and run `node server.js NAME`. */
import { spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import { httpOf, INITIAL_HOSTS } from "./config.js";

const SERVER = fileURLToPath(new URL("server.js", import.meta.url));

for (const name of INITIAL_HOSTS) {
  const child = spawn(process.execPath, [SERVER, name], { stdio: "inherit" });
  console.log(`${name} is process ${child.pid}`);
  child.on("exit", (code) => {
    if (code) process.exitCode = code;
  });
  for (const signal of ["SIGTERM", "SIGINT"]) process.on(signal, () => child.kill());
}
console.log(`Once they listen, try: curl -X POST 'localhost:${httpOf("a").port}/shops/acme/orders?buyer=ada&item=anvil'`);
