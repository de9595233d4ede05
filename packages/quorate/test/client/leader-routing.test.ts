/** Writes go straight to the leader once it has identified itself. */
import { connect } from "quorate";
import { expect, onTestFinished, test } from "vitest";
import { Store, text } from "../../src/client/index.js";
import { Endpoint } from "../../src/client/transport/http2/endpoint.js";
import { RemoteChannel } from "../../src/client/transport/http2/remote-channel.js";
import { openSingle } from "../server/single.js";
import { EMPTY_RESPONSE, GRPC_HEADERS, type Handler, mockServer, refuse, succeed } from "./mock-server.js";

const lead: Handler = (stream) => {
  stream.respond({ ...GRPC_HEADERS, "quorate-leader": "1" }, { waitForTrailers: true });
  stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
  stream.end(EMPTY_RESPONSE);
};

test("writes follow the leader, and reads go to all members", async () => {
  const [first, second] = await Promise.all([mockServer(lead), mockServer(succeed)]);
  await using store = connect({ endpoints: [first.address, second.address] });
  const spread = async (call: () => Promise<unknown>): Promise<number[]> => {
    first.requests = 0;
    second.requests = 0;
    for (let count = 0; count < 10; count += 1) await call();
    return [first.requests, second.requests];
  };
  const write = (): Promise<unknown> => store.put("a", "1");
  await expect.poll(() => spread(() => store.revision()), { timeout: 20_000 }).toEqual([5, 5]);
  expect(await spread(write)).toEqual([10, 0]);

  [first.handle, second.handle] = [succeed, lead];
  await spread(write);
  expect(await spread(write)).toEqual([0, 10]);

  second.handle = refuse(14, "etcdserver: no leader");
  expect((await spread(write))[0]).toBe(10);
});

test("a server reports that it leads, and counts the writes of a session under their own methods", async () => {
  const { port, close } = await openSingle();
  onTestFinished(close);
  const endpoint = new Endpoint(`127.0.0.1:${port}`);
  await using store = Store.over(new RemoteChannel([endpoint]), text);
  await Promise.all([store.put("a", "1"), store.put("b", "1")]);
  expect(endpoint.isLeader).toBe(true);
  const page = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  expect(page).toMatch(/^grpc_server_started_total\{[^}]*grpc_method="Put"[^}]*\} 2$/m);
});
