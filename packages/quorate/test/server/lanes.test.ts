/** Light commands do not share a `caller` with writes of keys, so that they can pass an import. */
import { expect, onTestFinished, test } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { LocalChannel } from "../../src/embedded/local-channel.js";
import { KV } from "../../src/protocol/gen/kv_pb.js";
import { Lease } from "../../src/protocol/gen/lease_pb.js";
import { AlarmRequest_AlarmAction, AlarmType, Maintenance } from "../../src/protocol/gen/maintenance_pb.js";
import { encode, pathOf } from "../../src/protocol/rpc.js";
import { CommandKind } from "../../src/store/index.js";
import { openSingle } from "./single.js";

// Only a "write" uses the client's session.
test.each(["write", "repeatable"] as const)(
  "of the calls of kind %s, only puts and revocations use a default lane",
  async (kind) => {
    const { server, close } = await openSingle();
    onTestFinished(close);
    const unnamed = new Set<number | undefined>();
    const propose = server.node.propose.bind(server.node);
    server.node.propose = (command, options) => {
      if ((options?.caller ?? "") === "") unnamed.add(command[0]);
      return propose(command, options);
    };
    const channel = new LocalChannel(server.routes);
    const calls = new Calls(channel);
    await calls.rpc(KV.method.put, { key: Uint8Array.of(1) }, kind);
    const { ID } = await calls.rpc(Lease.method.leaseGrant, { TTL: 60n }, kind);
    const { leaseKeepAlive } = Lease.method;
    await new Promise((message, ended) => {
      channel.stream(pathOf(leaseKeepAlive), { message, ended }).send(encode(leaseKeepAlive.input, { ID }));
    });
    await calls.rpc(Lease.method.leaseRevoke, { ID }, kind);
    await calls.rpc(Maintenance.method.alarm, { action: AlarmRequest_AlarmAction.ACTIVATE, alarm: AlarmType.NOSPACE }, kind);
    await calls.close();
    expect([...unnamed]).toEqual([CommandKind.put, CommandKind.leaseRevoke]);
  },
);
