/** `etcdctl watch` of Debian's etcd-client, in every output format. */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { until } from "@quorate/test-support";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { encodeDeleteRangeRequest, encodePutRequest } from "../../../src/protocol/index.js";
import { deleteRequest, putRequest } from "../../store/harness.js";
import { call, frame, openSingle, type Single } from "../single.js";

const env = { ...process.env, ETCDCTL_API: "3" };
const missing = spawnSync("etcdctl", ["version"], { env }).status !== 0;
if (missing) console.log("etcdctl is not installed (Debian: etcd-client)");

let single: Single;
beforeAll(async () => {
  if (missing) return;
  single = await openSingle();
  const writes = [
    ["Put", encodePutRequest(putRequest({ key: "w/a", value: "one" }))],
    ["Put", encodePutRequest(putRequest({ key: "w/a", value: "two" }))],
    ["DeleteRange", encodeDeleteRangeRequest(deleteRequest({ key: "w/a" }))],
  ] as const;
  for (const [method, body] of writes) await call(single.port, `/etcdserverpb.KV/${method}`, frame(body));
});
afterAll(() => (missing ? undefined : single.close()));
const children: ChildProcess[] = [];
afterEach(() => {
  for (const child of children.splice(0)) child.kill("SIGKILL");
});

/** Resolves with etcdctl's output once it contains `last`. */
async function watched(options: readonly string[], last: string, input = ""): Promise<string> {
  const child = spawn("etcdctl", [`--endpoints=127.0.0.1:${single.port}`, "watch", ...options], { env });
  children.push(child);
  let output = "";
  child.stdout.on("data", (chunk: Buffer) => {
    output += chunk.toString("latin1");
  });
  child.stdin.write(input);
  await until(
    () => output.includes(last),
    () => `etcdctl watch ${options.join(" ")} to say ${last}; it said ${output}`,
  );
  return output;
}

const HISTORY = ["w/", "--prefix", "--rev=2", "--prev-kv"];

test.skipIf(missing)("watch prints history and previous values, as text, JSON, fields and protobuf", async () => {
  expect(await watched(HISTORY, "DELETE\nw/a\ntwo\nw/a\n\n")).toBe(
    "PUT\nw/a\none\nPUT\nw/a\none\nw/a\ntwo\nDELETE\nw/a\ntwo\nw/a\n\n",
  );
  const json = JSON.parse(await watched([...HISTORY, "-w", "json"], "}\n")) as { readonly Events: readonly object[] };
  const [key, one, two] = ["w/a", "one", "two"].map((text) => Buffer.from(text).toString("base64"));
  const first = { key, create_revision: 2, mod_revision: 2, version: 1, value: one };
  const second = { key, create_revision: 2, mod_revision: 3, version: 2, value: two };
  expect(json.Events).toEqual([
    { kv: first },
    { kv: second, prev_kv: first },
    { type: 1, kv: { key, mod_revision: 4 }, prev_kv: second },
  ]);
  expect(await watched([...HISTORY, "-w", "fields"], '"ModRevision" : 4')).toContain('"Type" : DELETE');
  expect(await watched([...HISTORY, "-w", "protobuf"], "two")).toContain("w/a");
});

test.skipIf(missing)("watch -i accepts watch and progress commands", async () => {
  const output = await watched(["-i"], "progress notify: ", "watch w/a --rev=4\nprogress\n");
  expect(output).toMatch(/progress notify: 4/);
});
