/** `quorate group list` and `quorate group show` on running hosts. */
import { join } from "node:path";
import { defineMachine, openRaftHost, openRaftNode } from "@quorate/raft";
import type { Inspection, ListedGroup } from "@quorate/raft/internal";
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

type Output = Inspection & { readonly groups: readonly ListedGroup[] };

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
  expect(listed).toMatch(/^0 GROUP +KIND +VOTERS\norg\/acme +org +[ab]\norg\/big .*\norg\/x\\u001b.*\nplain +- +[ab]\s*$/);
  const { groups } = await json("group list --data a");
  expect(groups[2]).toMatchObject({ name: `org/${ODD}`, kind: "org", removing: false });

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
    /^0 object: org\/acme\nvoters: [ab] \(leader\).*owners: Map\(1\).*pending timers: 1\n.*escalate.*opened/s,
  );
  expect((listed + shown).replaceAll("\n", "")).not.toMatch(/[\p{Cc}\p{Bidi_Control}]/u);

  const { machine } = await json("group show org/big --data b");
  expect(machine).toMatchObject({ timerCount: 25, timers: { length: 20 }, events: { length: 20 }, truncated: true });
  expect(JSON.stringify(machine).length).toBeLessThan(110 * 1024);
  expect(await run(`group show plain --data b ${PATIENT}`)).toMatch(/^0 group: plain\n.*not from defineMachine/s);
  expect(await run(`group show acme --data b ${PATIENT}`)).toMatch(/^1 .*there is no group "acme".*KIND\/NAME/);
  await hosts[1]?.close();
  expect(await run("group list --data a --timeout-ms 300")).toMatch(/^1 .*elapsed before the read could be served/);
}, 120_000);

test("the commands need a host", async () => {
  const { run, optionsOf } = await setUp("a");
  await using _node = await openRaftNode({ ...optionsOf("a"), stateMachine: org });
  expect(await run("group list")).toMatch(/^2 .*--data is missing/);
  expect(await run("group show g --data a")).toMatch(/^1 .*not a host, so it has no groups/);
}, 60_000);
