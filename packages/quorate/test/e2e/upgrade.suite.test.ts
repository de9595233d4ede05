/**
 * A rolling upgrade and downgrade. Three real servers under load are restarted one at a time with another build, so that both
 * versions of the disk and wire formats meet in one cluster. No acknowledged write may be lost, and the whole history must be
 * linearizable.
 *
 * The other tests repeat this with an active alarm and with leases, and compare the two
 * builds' state machines directly.
 *
 * OLD_PROGRAM is the path of the other build's CLI. `npm run suite -- upgrade` builds the parent commit, and sets it.
 */
import { pathToFileURL } from "node:url";
import { CLI, Processes, until } from "@quorate/test-support";
import * as fc from "fast-check";
import { afterEach, expect, test, vi } from "vitest";
import { RemoteChannel } from "../../src/client/transport/http2/remote-channel.js";
import { Session } from "../../src/protocol/gen/session_pb.js";
import { decodePutResponse, encodePutRequest, WireWriter } from "../../src/protocol/index.js";
import { decode, pathOf } from "../../src/protocol/rpc.js";
import { decodeCallResults, encodeSessionWrite } from "../../src/protocol/session.js";
import * as store from "../../src/store/index.js";
import { call, frame } from "../server/single.js";
import { putRequest } from "../store/harness.js";
import { connect } from "./etcd.js";
import { History } from "./history.js";
import { judge } from "./judge.js";
import { Servers } from "./servers.js";
import { Workload } from "./workload.js";

const OLD = process.env["OLD_PROGRAM"] ?? "";
const WRITES_BETWEEN = 300;

let processes = new Processes();
afterEach(async () => {
  await processes.endAll();
  processes = new Processes();
});

test.skipIf(OLD === "")("a rolling upgrade and rollback succeed under load", { timeout: 600_000 }, async () => {
  const words = ["--snapshot-entries", "400", "--trailing-entries", "100", "--segment-bytes", "1048576"];
  const servers = await Servers.make(processes, { words });
  servers.startAll(OLD);
  await servers.waitForLeader();
  const history = new History();
  const workload = new Workload({ endpoints: servers.endpoints, clients: 4, keys: 5, history, random: Math.random });
  workload.start();
  let acknowledged = 0;
  const enough = async (): Promise<void> => {
    await until(
      () => {
        servers.checkAlive();
        return history.acknowledged - acknowledged >= WRITES_BETWEEN;
      },
      () => `${WRITES_BETWEEN} acknowledged writes, there are ${history.acknowledged - acknowledged}`,
      120_000,
    );
    acknowledged = history.acknowledged;
  };
  for (const program of [CLI, OLD]) {
    for (const name of servers.names) {
      await enough();
      workload.nextRound();
      await servers.kill(name);
      servers.start(name, program);
      await until(
        () => servers.report(name)?.leader != null,
        () => `${name} to know a leader`,
        60_000,
      );
    }
    await enough();
  }
  await workload.stop();
  expect((await judge(history, servers)).slice(0, 20)).toEqual([]);
  console.log(`${history.acknowledged} acknowledged, ${history.unknown} of unknown outcome, over six restarts`);
});

/** Maintenance/Alarm of NOSPACE, for no member in particular. */
async function setAlarm(endpoint: string, action: "ACTIVATE" | "DEACTIVATE"): Promise<void> {
  const request = new WireWriter(8);
  request.int64Field(1, action === "ACTIVATE" ? 1 : 2);
  request.int64Field(3, store.AlarmType.NOSPACE);
  const port = Number(endpoint.split(":")[1]);
  await until(
    async () => (await call(port, "/etcdserverpb.Maintenance/Alarm", frame(request.finish()))).code === 0,
    () => `${endpoint} to take ${action}`,
    60_000,
    200,
  );
}

/** Waits until this member lists exactly the alarm of `setAlarm` and rejects a write because of it. */
async function untilAlarmed(client: ReturnType<typeof connect>): Promise<void> {
  const observe = async (): Promise<unknown> => {
    const { alarms } = await client.maintenance.alarm({ action: 0, memberID: 0, alarm: 0 });
    if (alarms.length === 0) return "no alarm";
    return {
      alarms,
      write: await client
        .put("rejected")
        .value("x")
        .exec()
        .then(() => "accepted", String),
    };
  };
  await expect.poll(observe, { timeout: 60_000, interval: 200 }).toEqual({
    alarms: [{ memberID: "0", alarm: expect.stringMatching(/nospace/i) }],
    write: expect.stringContaining("database space exceeded"),
  });
}

test.skipIf(OLD === "")("an alarm survives an upgrade and a downgrade", { timeout: 600_000 }, async () => {
  const words = ["--snapshot-entries", "20", "--trailing-entries", "5", "--segment-bytes", "1048576"];
  const servers = await Servers.make(processes, { words });
  servers.startAll(OLD);
  await servers.waitForLeader();
  const clients = servers.endpoints.map((endpoint) => connect([endpoint], 5000));
  /** Writes enough through every server for several snapshots. Returns the number of accepted writes. */
  const write = async (round: string): Promise<number> => {
    let taken = 0;
    for (let each = 0; each < 60; each += 1) {
      const client = clients[each % clients.length];
      taken +=
        (await client
          ?.put(`${round}-${each}`)
          .value(round)
          .then(
            () => 1,
            () => 0,
          )) ?? 0;
    }
    return taken;
  };
  const over = async (program: string, name: (typeof servers.names)[number]): Promise<void> => {
    await servers.kill(name);
    servers.start(name, program);
    const isLed = (): boolean => servers.names.every((each) => servers.report(each)?.leader != null);
    await until(isLed, () => "all to know a leader", 60_000);
  };
  const [first = "a", ...rest] = servers.names;
  await over(CLI, first);
  expect(await write("before")).toBeGreaterThan(0);
  await setAlarm(servers.endpoint(first), "ACTIVATE");
  await write("mixed");
  for (const name of rest) await over(CLI, name);
  expect(await write("full")).toBe(0);
  await setAlarm(servers.endpoint("c"), "DEACTIVATE");
  await until(
    async () => (await write("again")) === 60,
    () => "all writes to be taken again",
    60_000,
  );
  await setAlarm(servers.endpoint("b"), "ACTIVATE");
  for (const name of servers.names) await over(OLD, name);
  await write("back");
  const states = await Promise.all(clients.map(async (client) => await client.getAll().prefix("").strings()));
  expect(Object.keys(states[0] ?? {}).length).toBeGreaterThan(60);
  for (const state of states) expect(state).toEqual(states[0]);
  // The other build has carried the alarm through its own log and snapshots.
  for (const name of servers.names) await over(CLI, name);
  expect(await write("forward")).toBe(0);
  for (const client of clients) await untilAlarmed(client);
  for (const client of clients) client.close();
});

test.skipIf(OLD === "")(
  "leases and an active alarm survive an upgrade and a downgrade, and leases expire in a mixed cluster",
  { timeout: 600_000 },
  async () => {
    const servers = await Servers.make(processes, { words: ["--snapshot-entries", "20", "--trailing-entries", "5"] });
    servers.startAll(OLD);
    await servers.waitForLeader();
    const clients = servers.endpoints.map((endpoint) => connect([endpoint], 5000));
    const eventually = (what: string, isSo: () => Promise<boolean>): Promise<void> =>
      until(
        () => isSo().catch(() => false),
        () => what,
        60_000,
        200,
      );
    const any = connect(servers.endpoints, 5000);
    const putLeased = (key: string, TTL: number): Promise<void> =>
      eventually(`${key} to be put`, async () => {
        const { ID } = await any.leaseClient.leaseGrant({ TTL, ID: 0 });
        await any.put(key).value("x").lease(ID);
        return true;
      });
    await putLeased("long", 3600);
    await setAlarm(servers.endpoint("c"), "ACTIVATE");
    for (const program of [CLI, OLD]) {
      for (const name of servers.names) {
        await servers.kill(name);
        servers.start(name, program);
        // The member that has just changed its version leads, so each version applies the entries of the other.
        await eventually(`${name} to lead`, async () => {
          const { members } = await any.cluster.memberList({});
          const leader = clients[servers.names.indexOf(await servers.waitForLeader())];
          await leader?.maintenance.moveLeader({ targetID: members.find((member) => member.name === name)?.ID ?? "0" });
          return servers.leader() === name;
        });
        for (const client of clients) await untilAlarmed(client);
        // The alarm blocks grants, so it is cleared for one. The next restart finds it active again, raised by this build.
        await setAlarm(servers.endpoint(name), "DEACTIVATE");
        await putLeased("short", 2);
        await setAlarm(servers.endpoint(name), "ACTIVATE");
        await eventually("the short lease to expire", async () => (await any.get("short").string()) === null);
        const states = await Promise.all(clients.map(async (client) => (await client.getAll().exec()).kvs));
        expect(states[0]?.map(({ key }) => key.toString())).toEqual(["long"]);
        for (const state of states) expect(state).toEqual(states[0]);
      }
    }
    for (const client of [any, ...clients]) client.close();
  },
);

/** Calls a method of one member, and repeats the call until it succeeds. */
async function callUntilServed(endpoint: string, path: string, request: Uint8Array): Promise<Uint8Array> {
  const channel = RemoteChannel.to([endpoint], null);
  try {
    return await vi.waitFor(() => channel.unary(path, request, { timeoutMs: 3000 }), { timeout: 60_000, interval: 100 });
  } finally {
    channel.close();
  }
}

test.skipIf(OLD === "")(
  "the other build applies a session's writes once, and keeps their results",
  { timeout: 600_000 },
  async () => {
    const servers = await Servers.make(processes, { words: ["--snapshot-entries", "20", "--trailing-entries", "5"] });
    servers.startAll(OLD);
    await servers.waitForLeader();
    const restart = async (name: string, program: string): Promise<void> => {
      await servers.kill(name);
      servers.start(name, program);
    };
    await restart("a", CLI);
    const { open, write } = Session.method;
    const { session } = decode(open.output, await callUntilServed(servers.endpoint("a"), pathOf(open), new Uint8Array(0)));
    const revisions = Array.from({ length: 100 }, (_, index) => index + 2);
    const calls = revisions.map((sequence) => ({
      sequence,
      method: 1,
      request: encodePutRequest(putRequest({ key: `k${sequence}` })),
    }));
    const request = encodeSessionWrite({ session: Number(session), lowestWaiting: 1, calls });
    const expectOriginalResults = (name: string): Promise<void> =>
      expect
        .poll(
          async () =>
            decodeCallResults(await callUntilServed(servers.endpoint(name), pathOf(write), request))
              .map((result) => (result instanceof Uint8Array ? decodePutResponse(result).header.revision : 0))
              .sort((one, other) => one - other),
          { timeout: 60_000 },
        )
        .toEqual(revisions);

    // Member c misses the first attempt, and catches up while it runs the other build.
    await servers.kill("c");
    await expectOriginalResults("a");
    servers.start("c", OLD);
    await expectOriginalResults("a");
    await restart("a", OLD);
    const clients = servers.endpoints.map((endpoint) => connect([endpoint], 5000));
    for (const client of clients)
      await expect
        .poll(async () => (await client.getAll().exec()).kvs.map(({ version }) => version), { timeout: 60_000 })
        .toEqual(revisions.map(() => "1"));
    for (const client of clients) client.close();
    for (const name of servers.names) {
      await restart(name, CLI);
      await expectOriginalResults(name);
    }
  },
);

async function otherStore(): Promise<typeof store> {
  return (await import(new URL("../store/index.js", pathToFileURL(OLD)).href)) as typeof store;
}

function applyAll(machine: store.KvMachine, commands: readonly Uint8Array[]): readonly Uint8Array[] {
  return machine.apply(commands.map((data, position) => ({ index: position + 1, term: 1, data })));
}

function restoreFrom(machine: store.KvMachine, source: store.KvMachine): store.KvMachine {
  const chunks = [...source.snapshot()];
  for (const [index, chunk] of chunks.entries()) machine.restore(chunk, index === chunks.length - 1);
  return machine;
}

test.skipIf(OLD === "")(
  "both builds derive the same snapshot from a log of cluster records, and exchange it",
  async () => {
    const other = await otherStore();
    // Enough distinct ids to overflow the record table.
    const memberId = fc.bigInt({ min: 0n, max: 300n });
    const command = fc.oneof(
      fc
        .tuple(memberId, fc.constantFrom("NOSPACE", "CORRUPT"), fc.boolean())
        .map(([id, type, isActive]) => store.alarmCommand({ memberId: id, type }, isActive)),
      fc.record({ memberId, boot: fc.nat(), version: fc.integer({ min: 2, max: 9 }) }).map(store.announcementCommand),
      fc.nat().map((index) => store.leaseCheckpointCommand({ clusterId: "c", ages: [{ index, ageMs: 100 }] })),
      memberId.map((id) =>
        store.encodeCommand("attributes", store.encodeAttributes({ memberId: id, name: "m", clientUrls: [] })),
      ),
      fc.constantFrom("a", "b").map((key) => store.encodeCommand("put", encodePutRequest(putRequest({ key })))),
    );
    const bytesOf = (machine: store.KvMachine): string => Buffer.concat([...machine.snapshot()]).toString("base64");
    await fc.assert(
      fc.property(fc.array(command, { maxLength: 800, size: "max" }), (commands) => {
        const [ours, theirs] = [new store.KvMachine(), new other.KvMachine()];
        expect(applyAll(ours, commands)).toEqual(applyAll(theirs, commands));
        const passedOn = restoreFrom(new store.KvMachine(), restoreFrom(new other.KvMachine(), ours));
        expect([bytesOf(theirs), bytesOf(passedOn)]).toEqual([bytesOf(ours), bytesOf(ours)]);
        expect([passedOn.alarms, passedOn.announcements]).toEqual([ours.alarms, ours.announcements]);
      }),
      { seed: 21, numRuns: 12 },
    );
  },
  600_000,
);

test.skipIf(OLD === "")("the other build restores a snapshot only if it supports its feature version", async () => {
  const other = await otherStore();
  const ours = new store.KvMachine();
  applyAll(ours, [store.raiseFeatureVersionCommand(store.SUPPORTED_FEATURE_VERSION)]);
  const restore = () => restoreFrom(new other.KvMachine(), ours).featureVersion;
  if (other.SUPPORTED_FEATURE_VERSION >= store.SUPPORTED_FEATURE_VERSION) expect(restore()).toBe(store.SUPPORTED_FEATURE_VERSION);
  else expect(restore).toThrow(`format ${store.SUPPORTED_FEATURE_VERSION}`);
});
