/** Requests that cover no key are still denied wherever etcd may deny them. The differential test found both cases. */
import { expect, onTestFinished, test } from "vitest";
import { RemoteChannel } from "../../src/client/index.js";
import { KV } from "../../src/protocol/gen/kv_pb.js";
import { QUORATE, SecuredCluster } from "../client/secured.js";
import { ask } from "./differential/auth-answers.js";
import { asked, bytes } from "./differential/auth-requests.js";

test("a reversed range is denied, and so is an empty transaction with an outdated JWT", async () => {
  const cluster = await SecuredCluster.withApp(QUORATE, { tokens: "jwt" });
  const channel = RemoteChannel.to(cluster.endpoints);
  onTestFinished(() => channel.close());
  const token = await cluster.token("app", "app-secret");
  const read = (end: string) => ask(channel, asked(KV.method.range, { key: bytes("app/b"), rangeEnd: bytes(end) }), token);
  expect(await read("app/b")).toHaveProperty("body");
  expect(await read("app/a")).toMatchObject({ error: "etcdserver: permission denied" });
  await cluster.grant("app", "other/");
  expect(await ask(channel, asked(KV.method.txn, {}), token)).toMatchObject({
    error: "etcdserver: revision of auth store is old",
  });
});
