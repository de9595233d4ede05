/** `quorate group list` and `quorate group show` on running hosts. */
import { join } from "node:path";
import { defineMachine, openRaftHost, openRaftNode } from "@quorate/raft";
import type { ListedGroup, ShownGroup } from "@quorate/raft/internal";
import { freePorts, GENEROUS_MS, Processes, present } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { quorate } from "../embedded/commands.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const ODD = "x\u001b[2J\u009b\u202e\ny";
const PATIENT = "--timeout-ms 30000";
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const org = defineMachine({
  version: 2,
  initial: { titles: [] as string[], owners: new Map<string, number>() },
  events: {} as { opened: string },
  commands: {
    open(state, title: string): void {
      state.owners.set(title.slice(0, 20), state.titles.push(title));
      this.after(86_400_000, "escalate", title);
      this.emit("opened", title);
    },
    escalate(_state, _title: string): void {},
  },
});
const bytes = () => ({
  apply: (entries: readonly unknown[]) => entries.map(() => new Uint8Array()),
  snapshot: () => [],
  restore() {},
});

type Output = ShownGroup & { readonly groups: readonly ListedGroup[] };

async function setUp(...names: string[]) {
  const cwd = processes.folder();
  const ports = await freePorts(names.length);
  const cluster = names.map((name, at) => ({ name, address: `127.0.0.1:${ports[at]}` }));
  const run = (line: string) => quorate(line, { cwd, env: {} });
  const json = async (line: string) => JSON.parse((await run(`${line} --json ${PATIENT}`)).slice(2)) as Output;
  return { run, json, optionsOf: (id: string) => ({ id, cluster, directory: join(cwd, id), logger }) };
}

test("groups are listed and shown through any host, within a limit, and as harmless text", async () => {
  const { run, json, optionsOf } = await setUp("a", "b");
  const options = { objects: { org }, stateMachine: bytes, placement: { replicas: 1 } };
  const hosts = await Promise.all(["a", "b"].map((id) => openRaftHost({ ...optionsOf(id), ...options })));
  onTestFinished(async () => {
    await Promise.all(hosts.map((host) => host.close()));
  });
  const a = present(hosts[0], "the first host");
  const open = (name: string, title: string) => a.objects.org(name, { timeoutMs: GENEROUS_MS }).open(title);
  expect(await run(`group list --data a ${PATIENT}`)).toMatch(/^0 the cluster has no groups/);
  await Promise.all([open("acme", ODD), open(ODD, "printer"), a.createGroup("plain", { timeoutMs: GENEROUS_MS })]);
  await Promise.all(Array.from({ length: 25 }, (_, index) => open("big", String(index).repeat(10_000))));

  const listed = await run(`group list --data b ${PATIENT}`);
  expect(listed).toMatch(
    /^0 GROUP +KIND +VOTERS\n(\/org\/\d+\/16 +org +[ab]\n)+org\/acme +org +[ab]\norg\/big .*\norg\/x\\u001b.*\nplain +- +[ab]\s*$/,
  );
  const { groups } = await json("group list org/ --data a");
  expect(groups).toMatchObject([{}, {}, { name: `org/${ODD}`, kind: "org", removing: false, shard: expect.any(String) }]);
  expect(await run(`group list nothing --data a ${PATIENT}`)).toBe("0 no name starts with this prefix");

  const [onA, onB] = [await json("group show org/acme --data a"), await json("group show org/acme --data b")];
  expect(onA).toEqual(onB);
  expect(onA).toMatchObject({ kind: "org", voters: groups[0]?.voters, leader: groups[0]?.voters?.[0] });
  expect(onA.machine).toMatchObject({
    state: { titles: [ODD], owners: { $: "Map", v: [[ODD, 1]] } },
    timers: [{ id: 1, command: "escalate", args: [ODD] }],
    events: [{ id: 1, name: "opened", payload: ODD }],
    truncated: false,
  });
  const shown = await run(`group show org/acme --data a ${PATIENT}`);
  expect(shown).toMatch(
    /^0 object: org\/acme\nshard: \/org\/\d+\/16\nvoters: [ab] \(leader\).*owners: Map\(1\).*pending timers: 1\n.*escalate.*opened/s,
  );
  expect((listed + shown).replaceAll("\n", "")).not.toMatch(/[\p{Cc}\p{Bidi_Control}]/u);

  const { machine } = await json("group show org/big --data b");
  expect(machine).toMatchObject({ timerCount: 25, timers: { length: 20 }, events: { length: 20 }, truncated: true });
  expect(JSON.stringify(machine).length).toBeLessThan(110 * 1024);
  expect(await run(`group show plain --data b ${PATIENT}`)).toMatch(/^0 group: plain\n.*not from defineMachine/s);
  expect(await run(`group show acme --data b ${PATIENT}`)).toMatch(/^1 .*there is no group or object "acme".*KIND\/NAME/);
  expect(await run(`group show ${onA.shard} --data b ${PATIENT}`)).toMatch(/^0 shard: \/org.*\nobjects: \d in /s);
  expect(await run(`group show org/nobody --data b ${PATIENT}`)).toMatch(/^1 .*there is no group or object "org\/nobody"/);
  await hosts[1]?.close();
  expect(await run("group list --data a --timeout-ms 300")).toMatch(/^1 .*elapsed before the read could be served/);
}, 120_000);

test("a blocked object is found and explained through any host, until it is released", async () => {
  const { run, json, optionsOf } = await setUp("a", "b");
  const tally = defineMachine({
    version: 1,
    initial: { sum: 0 },
    commands: {
      add: (state, amount: number) => (state.sum += amount),
      arm(): void {
        this.after(0, "fail");
      },
      fail(): void {
        throw new Error(`a bug ${ODD}`);
      },
    },
  });
  const options = { objects: { org, tally }, shards: { org: 2 }, placement: { replicas: 1 } };
  const hosts = await Promise.all(["a", "b"].map((id) => openRaftHost({ ...optionsOf(id), ...options })));
  onTestFinished(async () => {
    await Promise.all(hosts.map((host) => host.close()));
  });
  const patient = { timeoutMs: GENEROUS_MS };
  for (const { objects } of hosts)
    objects.org.handle(
      {
        async opened(title, { key, attempt }) {
          const call = objects.tally("all", { ...patient, key }).add(attempt);
          await call.catch((error: Error) => Promise.reject(Object.assign(error, { message: "a long message ".repeat(50) })));
          if (title === "twice") throw new Error("the response was lost");
        },
      },
      { retryDelayMs: 20 },
    );
  const a = present(hosts[0], "the first host");
  expect(await run(`group list --stuck --data a ${PATIENT}`)).toBe("0 no failing event or timer was found");
  await a.objects.org("fine", patient).open("once");
  await a.objects.org("acme", patient).open("twice");
  await a.objects.org("acme", patient).open("behind");
  await a.objects.tally(ODD, patient).arm();

  const applied = expect.stringContaining("has already applied this message");
  const event = { name: "org/acme", what: "event", id: 1, handler: "opened", error: applied };
  const timer = { name: `tally/${ODD}`, what: "timer", handler: "fail", error: expect.stringContaining(ODD) };
  await expect
    .poll(() => json("group list --stuck --data a"), { timeout: GENEROUS_MS })
    .toMatchObject({ stuck: [event, timer], truncated: false, unanswered: [] });
  const listed = await run(`group list --stuck --data b ${PATIENT}`);
  expect(listed).toMatch(
    /^0 GROUP +BLOCKED BY .*\norg\/acme +event opened +1 .*\ntally\/x\\u001b.* timer fail .*a bug x\\u001b.*$/,
  );
  const shown = await run(`group show org/acme --data b ${PATIENT}`);
  expect(shown).toMatch(/\nevent 1 \(opened\) has failed \d+ times on this leader\nlast error: .*already applied/);
  expect(await json("group show org/fine --data a")).toMatchObject({ stuck: [] });

  const status = await run(`status --data a ${PATIENT}`);
  expect(status).toMatch(/\nKIND +GROUPS .*\norg +[12] .*\ntally +[12] .*\nthe objects on this host take 0% of its limit/);
  expect((listed + shown + status).replaceAll("\n", "")).not.toMatch(/[\p{Cc}\p{Bidi_Control}]/u);
  expect(await run(`status --group org/acme --data a ${PATIENT}`)).toMatch(/is not a group: .*--group \/org\/[01]\/2/);

  const admin = a.objects.org.admin("acme", patient);
  expect(await admin.events()).toHaveLength(2);
  expect(await admin.dropEvent(1)).toBe(true);
  await expect.poll(() => admin.events(), { timeout: GENEROUS_MS }).toEqual([]);
  expect(await json("group list org/ --stuck --data b")).toMatchObject({ stuck: [] });
}, 120_000);

test("the commands need a host", async () => {
  const { run, optionsOf } = await setUp("a");
  await using _node = await openRaftNode({ ...optionsOf("a"), stateMachine: org });
  expect(await run("group list")).toMatch(/^2 .*--data is missing/);
  expect(await run("group show g --data a")).toMatch(/^1 .*not a host, so it has no groups/);
}, 60_000);
