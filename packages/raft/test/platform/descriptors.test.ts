/** Counting the free file descriptors, in a process with a low limit. */
import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";

const MODULE = new URL("../../dist/platform/process/descriptors.js", import.meta.url).href;

const PROGRAM = `
  import { closeSync, openSync } from "node:fs";
  import { hasFreeDescriptors } from ${JSON.stringify(MODULE)};
  const held = [];
  const seen = [hasFreeDescriptors(10), hasFreeDescriptors(200)];
  try { for (;;) held.push(openSync("/dev/null", "r")); } catch {}
  seen.push(hasFreeDescriptors(1));
  for (const descriptor of held.splice(0, 10)) closeSync(descriptor);
  seen.push(hasFreeDescriptors(10), hasFreeDescriptors(11));
  console.log(seen.join());
`;

test.skipIf(process.platform === "win32")("the count is exact, even if no descriptor is left", () => {
  const command = ["-c", 'ulimit -n 200 && exec "$@"', "sh", process.execPath, "--input-type=module", "-e", PROGRAM];
  expect(execFileSync("sh", command, { encoding: "utf8" }).trim()).toBe("true,false,false,true,false");
});
