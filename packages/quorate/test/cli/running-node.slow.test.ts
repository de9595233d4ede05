/** `status`, `member` and `backup` on running nodes, replicas and hosts. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, loadBackup, openRaftHost, openRaftNode, openReplica, type RaftNode } from "@quorate/raft";
import { copyLiveDirectory, freePorts, GENEROUS_MS, Processes, present, until } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { NodeClient } from "../../src/cli/calls/node-client.js";
import { memberCommand } from "../../src/cli/member/member.js";
import { memberSettings, replaceChange } from "../../src/cli/member/settings.js";
import { openStore } from "../../src/index.js";
import { quorate } from "../embedded/commands.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const stateMachine = defineMachine({
  version: 2,
  initial: { count: 0 },
  commands: { add: (state) => ++state.count },
});
const add = (node: RaftNode<ReturnType<typeof stateMachine>>) => stateMachine.client(node, { timeoutMs: GENEROUS_MS }).add();
const ODD = "x\u001b[2J\u009b";
const ODD_ESCAPED = "x\\u001b[2J\\u009b";
const PATIENT = "--timeout-ms 30000";
const logger = { debug() {}, info() {}, warn() {}, error() {} };

async function setUp(...names: string[]) {
  const cwd = processes.folder();
  const ports = await freePorts(names.length);
  const addressOf = (name: string): string => `127.0.0.1:${ports[names.indexOf(name)]}`;
  return {
    cwd,
    addressOf,
    optionsOf: (id: string, initial = names) => ({
      id,
      address: addressOf(id),
      cluster: initial.map((name) => ({ name, address: addressOf(name) })),
      directory: join(cwd, id),
      stateMachine,
      logger,
    }),
    run: (line: string, env = {}) => quorate(line, { cwd, env }),
    countIn: async (file: string) => (await loadBackup(join(cwd, file), stateMachine)).state.count,
  };
}

async function closedAtEnd<Member extends { close(): Promise<void> }>(opening: Promise<Member>): Promise<Member> {
  const member = await opening;
  onTestFinished(() => member.close());
  return member;
}

test("a node is inspected and backed up, with and without a quorum", async () => {
  const { cwd, optionsOf, run, countIn } = await setUp("a", "b");
  await using a = await openRaftNode(optionsOf("a"));
  expect(await run("status --data a")).toMatch(/^0 .*bootstrapping.*not ready: /s);
  await using b = await openRaftNode(optionsOf("b"));
  await add(a);
  expect(await run(`status --data a ${PATIENT}`)).toMatch(/^0 .* yes\nmachine: code version 2, state version 2, .*\nb /s);
  expect(JSON.parse((await run(`status --json ${PATIENT}`, { QUORATE_DATA: "a" })).slice(2))).toMatchObject({
    endpoints: [{ reachable: true, name: "a", ready: true, machine: { timers: 0 }, members: [{ name: "a" }, { name: "b" }] }],
  });
  expect(await run("backup a --keep 1 hourly")).toMatch(/^0 hourly-.*intact/);
  expect(await run("backup --data a --keep 1 hourly")).toMatch(/^0 .*\ndeleted: hourly-/);
  for (const command of ["backup a", "backup --data a", "export 127.0.0.1:1"])
    expect(await run(`${command} --uncommitted refused`)).toMatch(
      /^2 .*--uncommitted is only for the directory of a stopped node/,
    );
  for (const command of ["get k --data a", "jobs --data a", "console --data a", "export a file"])
    expect(await run(command)).toMatch(/^1 .*runs a custom state machine/);
  expect(await run("status --data a --group g")).toMatch(/^2 .*not a host/);
  expect(await run("member retire b --data a")).toMatch(/^1 .*only a host .* use quorate member remove/);
  expect(await run("group rebuild g b --data a")).toMatch(/^1 .*only a host .* use quorate member replace/);

  await add(a);
  await b.close();
  expect(await run("status --data a")).toMatch(/^0 .*not ready: .*not connected/s);
  expect(await run("backup --data a whole")).toMatch(/^1 .*pass --local.*no backup was written/);
  expect(existsSync(join(cwd, "whole"))).toBe(false);
  await until(
    () => a.status().warnings.join().includes("cannot be reached"),
    () => "the warning about the lost quorum",
  );
  expect((await run("status --data a")).match(/cannot be reached/g)).toHaveLength(1);
  expect(await run("backup --local --data a --keep 1 hourly")).toMatch(/^2 .*remove --keep/);
  expect(await run("backup --local --data a running")).toMatch(/^0 /);
  await a.close();
  expect(await run("backup --local a stopped")).toMatch(/^0 /);
  expect([await countIn("running"), await countIn("stopped")]).toEqual([2, 2]);
  expect(await run("member list", { QUORATE_DATA: "a" })).toMatch(/^1 quorate: a: no member is running/);
});

test("every member command works on a node", async () => {
  const { addressOf, optionsOf, run } = await setUp("a", "b", "c", ODD, "absent");
  const [a] = await Promise.all(["a", "b", "c", ODD].map((id) => closedAtEnd(openRaftNode(optionsOf(id, ["a", "b"])))));
  await add(present(a, "node"));
  const member = (words: string) => run(`member ${words} --data a`);
  expect(await member(`add ${addressOf("c")} --learner`)).toMatch(/^0 .*voters a, b; learners /s);
  await until(
    () => a?.status().learners.join() === "c",
    () => "the learner's name",
  );
  expect(await member("promote c")).toMatch(/^0 .*voters a, b, c$/s);
  expect(await member("demote b")).toMatch(/^0 .*voters a, c; learners b$/s);
  expect(await member(`replace --remove b --add ${addressOf(ODD)}`)).toContain(`voters a, c, ${ODD_ESCAPED}`);
  expect(await member("list")).toContain(ODD_ESCAPED);
  expect(await member("remove z")).toMatch(/^1 .*z is not a member/);
  expect(await member(`add https://${addressOf("absent")}`)).toMatch(/^1 .*set the option tls/);
  expect(await member(`add ${addressOf("absent")} --timeout-ms 3000`)).toMatch(/^1 .*to start \(with join: true\).*timed out/s);
  expect(await member("cancel")).toMatch(/^0 /);
  expect(await member("wait")).toMatch(/^0 done[^;]*$/);
  expect(await member("remove a")).toMatch(/^0 /);
  expect(await run("member wait --data c")).toMatch(/^0 .*voters c, x/s);
});

test("on a host, --group selects a group", async () => {
  const { cwd, addressOf, optionsOf, run, countIn } = await setUp("a", "b", "c");
  await using a = await openRaftHost(optionsOf("a", ["a", "b"]));
  await using _b = await openRaftHost(optionsOf("b", ["a", "b"]));
  await using _c = await openRaftHost(optionsOf("c", ["a", "b"]));
  for (const name of ["orders", ODD]) await add(await a.createGroup(name, { timeoutMs: GENEROUS_MS }));
  for (const words of ["", " --json", ` --group ${ODD}z`]) {
    const output = await run(`status --data a${words}`);
    expect(output).toContain(ODD_ESCAPED);
    expect(output).not.toMatch(/[^\P{Cc}\n]/u);
  }
  expect(await run("status --data a --group orders")).toMatch(/^0 .*machine: /s);
  expect(await run("backup --data a whole")).toMatch(/^0 whole: saved 2 groups/);
  expect(await run("backup --data a --group other file")).toMatch(/^2 .*no group "other"/);
  for (const name of ["orders", ODD, "orders"])
    expect(await run(`backup --data a --group ${name} --keep 1 series`)).toMatch(/^0 /);
  expect(
    await Promise.all(
      readdirSync(cwd)
        .filter((name) => name.startsWith("series-"))
        .map(countIn),
    ),
  ).toEqual([1, 1]);

  expect(await run(`member add ${addressOf("c")} --data a`)).toMatch(/^0 .*voters a, b, c$/s);
  expect(await run("status --data c")).toMatch(/orders +not a member/);
  expect(await run("backup --data c --group orders outside.backup")).toMatch(
    /^1 .*c is not a member of group orders, which runs on a, b: run the command there/,
  );
  expect(await run(`status --data c --group orders ${PATIENT}`)).toBe(
    "0 c is not a member of group orders, which runs on a, b: run the command there",
  );
  expect(await run(`member replace --remove b --add ${addressOf("c")} --group orders --data a`)).toMatch(/^0 .*voters a, c$/s);
  expect(await run("member remove b --data a")).toMatch(/^1 .*\\u009b.*without a quorum.*--force/);
  expect(await run("member remove b --force --data a")).toMatch(/^0 .*voters a, c$/s);
  expect(await run("status --data a")).toMatch(/hosts that were removed \(b\).*quorate member remove --group/);

  await a.close();
  for (const name of ["orders", ODD]) expect(await run(`backup a --group ${name} --keep 1 final`)).toMatch(/^0 /);
  expect(readdirSync(cwd).filter((name) => name.startsWith("final-"))).toHaveLength(2);
});

test("a host is replaced in all groups, even after an interruption, and the groups that remain are named", async () => {
  const { addressOf, optionsOf, run } = await setUp("a", "b", "c");
  await using a = await openRaftHost(optionsOf("a"));
  await using b = await openRaftHost(optionsOf("b"));
  const c = await closedAtEnd(openRaftHost(optionsOf("c")));
  for (const [name, members] of Object.entries({ one: "ab", begun: "ab", full: "abc", packed: "abc", lone: "b" })) {
    await add(await b.createGroup(name, { members: members.split(""), timeoutMs: GENEROUS_MS }));
    await a.createGroup(name, { timeoutMs: GENEROUS_MS });
  }
  const mirrored = await a.createGroup("mirrored", { members: ["a"], timeoutMs: GENEROUS_MS });
  await add(mirrored);
  await mirrored.membership.add({ name: "b", address: addressOf("b") }, { learner: true });
  const replace = (words = `--remove b --add ${addressOf("c")}`) => run(`member replace --all-groups --data a ${words}`);
  expect(await replace("--remove b --add 127.0.0.1:1")).toMatch(/^1 .*there is no host at 127.0.0.1:1/);
  expect(await replace(`--remove x --add ${addressOf("c")}`)).toMatch(/^1 .*x is not a host/);
  await c.close();
  expect(await replace()).toMatch(/^1 .*c is not connected/);
  await a
    .group("begun")
    ?.membership.replace({ remove: ["b"], add: [{ name: "c", address: addressOf("c") }] }, { waitFor: "committed" });
  await using returned = await openRaftHost(optionsOf("c"));
  await until(
    () => returned.readiness().ready,
    () => "c to be ready",
  );

  expect(await replace()).toMatch(
    /^1 .*\] one: changed.*could not change groups full, packed: c is already a member.*b also votes in group lone/s,
  );
  expect(mirrored.status()).toMatchObject({ voters: ["a"], learners: ["c"] });
  expect(await replace()).toMatch(/^1 .*in 0 of 2 local groups/s);
  expect(await run(`status --data b ${PATIENT}`)).toMatch(/begun +not a member +- +a,c\n.*one +not a member +- +a,c\n/s);
  expect(await run("member remove b --data a")).toMatch(
    /^1 .*would leave groups? .*"lone".* without a quorum.*--force-group NAME/s,
  );
  const givenUp = "--force-group lone --force-group full --force-group packed";
  expect(await run(`member remove b --data a ${givenUp}`)).toMatch(/^0 .*warning: removing b gives up groups? .*"lone".*\ndone/s);
  const status = await run(`status --data a ${PATIENT}`);
  expect(status).toContain("group lone says: none of its voters is still in the cluster");
  expect(status.match(/include hosts that were removed/g)).toHaveLength(1);
  expect(await run(`member list --group lone --data a ${PATIENT}`)).toMatch(/^0 a is not a member .*none of its voters.*restore/);
  expect(await run("member remove b --group lone --data a")).toMatch(/^1 .*this host is not a member of the group/);
});

/** Opens a host for each letter, and the groups, each of which is given by the letters of its hosts. */
async function setUpHosts(letters: string, groups: Record<string, string>) {
  const names = letters.split("");
  const setup = await setUp(...names, "absent");
  const hosts = await Promise.all(names.map((name) => closedAtEnd(openRaftHost(setup.optionsOf(name, names)))));
  const host = (name = "") => present(hosts[names.indexOf(name)], name);
  async function create(group: string, members: string) {
    for (const each of hosts) await each.createGroup(group, { members: members.split(""), timeoutMs: GENEROUS_MS });
    for (const name of members) await add(present(host(name).group(group) ?? undefined, group));
    return present(host(members[0]).group(group) ?? undefined, group);
  }
  for (const [group, members] of Object.entries(groups)) await create(group, members);
  return { ...setup, host, create };
}

test("a former member's stale copy of a group does not displace a backup", async () => {
  const { cwd, host, run } = await setUpHosts("ab", { one: "ab" });
  expect(await run("backup a --group one --keep 1 hourly")).toMatch(/^0 /);
  const before = readdirSync(cwd);
  expect(await run("member remove b --group one --data a")).toMatch(/^0 /);
  await until(
    () => host("b").group("one")?.status().voters.includes("b") !== true,
    () => "b to learn of its removal",
  );
  await host("b").close();
  expect(await run("backup b --group one --keep 1 hourly")).toMatch(/^1 .*former member.*remove --keep/s);
  expect(readdirSync(cwd)).toEqual(before);
});

test("the export of a crashed store has its last acknowledged write", async () => {
  const { cwd, run } = await setUp();
  const store = await closedAtEnd(openStore({ directory: join(cwd, "live") }));
  await store.put("key", "value");
  copyLiveDirectory(join(cwd, "live"), join(cwd, "crashed"));
  expect(await run("export crashed out.db")).toMatch(/^0 .* 1 key, /);
});

test("without --add, each group moves to the host with the fewest replicas that is up and not yet a member", async () => {
  const { host, run } = await setUpHosts("abcde", { one: "ab", two: "ab", three: "ab", full: "abcd", c1: "c", c2: "c", c3: "c" });
  await host("e").close();
  await until(
    () =>
      host("b")
        .status()
        .host.peers.some(({ name, connected }) => name === "e" && !connected),
    () => "b to notice that e is down",
  );
  const replace = (words = "") => run(`member replace --all-groups --remove b --data b${words}`);
  expect(await replace()).toMatch(
    /^1 .*replaced b in 3 of 4 local groups \(moved 3 to d\)\ncould not change group full: every host that is up is already a member: .*quorate member remove b --group NAME$/s,
  );
  expect(JSON.parse((await replace(" --json")).slice(2))).toEqual({
    changed: [],
    failed: [{ name: "full", problem: expect.stringContaining("already a member") }],
    elsewhere: [],
  });
  // b is a former member, and c has never been one.
  for (const name of "bc")
    expect(await run(`member list --group one --data ${name} ${PATIENT}`)).toBe(
      `0 ${name} is not a member of group one, which runs on a, d: run the command there`,
    );
  expect(await run("member list --group one --data a")).toMatch(/^0 NAME /);
  expect(await run("member remove b --group full --data a")).toMatch(/^0 .*voters a, c, d$/s);
  expect(await replace()).toBe("0 no local group lists b, so nothing was changed");
  expect(await run("member remove b --group full --data a")).toMatch(/^1 .*run quorate member list --group full /);
});

test("the advice of a removal's warning repairs the groups, and spreads them over the hosts", async () => {
  const { run } = await setUpHosts("abcde", { one: "abc", two: "abc", three: "abc", [ODD]: "abc" });
  const removal = await run("member remove c --data a");
  expect(removal).toMatch(/^0 .*warning: removing c leaves groups "one", "two", "three", /s);
  const advice = present(/run quorate (.*?),/.exec(removal)?.[1], "the advice");
  const output = await run(`${advice} --data a`);
  expect(output).toMatch(/^0 .*replaced c in 4 of 4 local groups \(moved 2 to d, 2 to e\)$/s);
  expect(output + removal).not.toMatch(/[^\P{Cc}\n]/u);
  expect(await run(`status --data a ${PATIENT}`)).not.toContain("hosts that were removed");
});

test("a second pass changes the groups that were created meanwhile, and later ones are named", async () => {
  const { cwd, addressOf, host, create } = await setUpHosts("abc", { first: "ab" });
  /** Creates a group whose pending change holds up a pass until the group is removed. */
  async function createBlocker(name: string): Promise<void> {
    const group = await create(name, "ab");
    await group.membership.add({ name: "absent", address: addressOf("absent") }, { waitFor: "committed" });
  }
  const lines: string[] = [];
  const printed = (text: string) =>
    until(
      () => lines.some((line) => line.endsWith(text)),
      () => `${text} in ${lines.join("\n")}`,
    );
  await createBlocker("blocker");
  const args = { endpoints: "127.0.0.1:1", data: join(cwd, "a"), remove: "b", allGroups: true } as const;
  const output = { print: (line: string) => void lines.push(line), redraw: null, nowMs: () => performance.now() };
  const ended = memberCommand(memberSettings(args, replaceChange(args)), output);

  await printed("first: changed");
  await create("second", "ab");
  await createBlocker("another");
  await host("a").removeGroup("blocker");
  await printed("second: changed");
  await create("third", "ab");
  await host("a").removeGroup("another");
  expect(await ended).toBe(1);
  expect(lines).toEqual([
    "[1/2] first: changed",
    "[2/2] blocker: skipped (removed while this command ran)",
    "found b in 2 more groups",
    "[3/4] second: changed",
    "[4/4] another: skipped (removed while this command ran)",
    "found b in 1 more group",
    "[5/5] third: not changed",
    "replaced b in 2 of 5 local groups (moved 2 to c)",
    "skipped groups another, blocker: removed while this command ran",
    "could not change group third: created or changed while this command ran, with b as a member: repeat the command",
  ]);
});

/** Opens hosts a to e, with a group in which c votes, and one in which it is a learner. */
async function setUpReplacement() {
  const setup = await setUpHosts("abcde", { voting: "abc", learning: "ab" });
  const group = (name: string) => present(setup.host("a").group(name) ?? undefined, name);
  await group("learning").membership.add({ name: "c", address: setup.addressOf("c") }, { learner: true });
  await until(
    () =>
      ["a", "b", "c"].every((name) => setup.host(name).group("learning")?.status().learners.includes("c")) &&
      setup.host("c").group("learning")?.status().state === "running",
    () => "the learner to start",
  );
  async function replace(on: string, to?: string): Promise<string> {
    const added = to === undefined ? {} : { add: setup.addressOf(to) };
    const args = { endpoints: "127.0.0.1:1", data: join(setup.cwd, on), remove: "c", allGroups: true, ...added } as const;
    const lines: string[] = [];
    const output = { print: (line: string) => void lines.push(line), redraw: () => {}, nowMs: () => performance.now() };
    return `${await memberCommand(memberSettings(args, replaceChange(args)), output)} ${lines.join("\n")}`;
  }
  return { group, replace, addressOf: setup.addressOf };
}

type Call = NodeClient["call"];

/** Passes the command's calls through `intercept`. */
function interceptCalls(intercept: (method: string, send: () => Promise<unknown>) => Promise<unknown>): void {
  const call: Call = Reflect.get(NodeClient.prototype, "call");
  const spy = vi.spyOn(NodeClient.prototype, "call").mockImplementation(function (this: NodeClient, ...args) {
    return intercept(args[0].method, () => call.apply(this, args));
  });
  onTestFinished(() => spy.mockRestore());
}

test("concurrent replacements add one member to each group", async () => {
  const { group, replace } = await setUpReplacement();
  // Both commands plan both groups before any change is sent.
  let planned = 0;
  interceptCalls(async (method, send) => {
    if (method === "describe") return send();
    planned += 1;
    await until(
      () => planned >= 4,
      () => "four planned changes",
    );
    return send();
  });
  const outputs = await Promise.all([replace("a"), replace("b")]);
  await replace("a");
  await group("voting").membership.wait();
  expect(group("voting").status()).toMatchObject({ voters: ["a", "b", expect.stringMatching(/^[de]$/)], learners: [] });
  expect(group("learning").status()).toMatchObject({ voters: ["a", "b"], learners: [expect.stringMatching(/^[de]$/)] });
  for (const output of outputs) expect(output).toMatch(/^0 replaced c in 2 of 2 local groups/);
  const meanwhile = outputs.map((output) => Number(/(\d) changed by an earlier or concurrent/.exec(output)?.[1] ?? 0));
  expect(meanwhile.reduce((sum, count) => sum + count)).toBe(2);
});

test("a learner is replaced in one request, so an interruption cannot leave two", async () => {
  const { group, replace } = await setUpReplacement();
  const changes: string[] = [];
  interceptCalls((method, send) => {
    if (method !== "describe") changes.push(method);
    return send();
  });
  expect(await replace("c")).toBe("0 replaced c in 2 of 2 local groups (moved 1 to d, 1 to e)");
  expect(changes).toEqual(["replace", "replace"]);
  expect(group("learning").status()).toMatchObject({ voters: ["a", "b"], learners: [expect.stringMatching(/^[de]$/)] });
});

test("a learner is only removed from a group that already has the new host", async () => {
  const { group, replace, addressOf } = await setUpReplacement();
  await group("learning").membership.add({ name: "d", address: addressOf("d") }, { learner: true });
  expect(await replace("a", "d")).toContain("1 already had d, so only the learner c was removed");
  expect(group("learning").status().learners).toEqual(["d"]);
});

test("a host is retired, which shows its progress and can be withdrawn, and status and the metrics show the placement", async () => {
  const { optionsOf, run, addressOf } = await setUp("a", "b", "c", "d");
  const timing = { heartbeatIntervalMs: 50, electionTimeoutMs: 500 };
  const open = (id: string) =>
    closedAtEnd(openRaftHost({ ...optionsOf(id), ...timing, placement: { replicas: 3, zone: id === "a" ? ODD : `rack-${id}` } }));
  const [a, , c] = await Promise.all([open("a"), open("b"), open("c"), open("d")]);
  const settled = () =>
    until(
      () => a.status().placement?.settled === true,
      () => JSON.stringify(a.status().placement),
      60_000,
    );
  await settled();
  for (let index = 0; index < 12; index += 1) await a.createGroup(`g${index}`, { timeoutMs: GENEROUS_MS });
  await settled();
  const status = await run(`status --data a ${PATIENT}`);
  expect(status).toMatch(
    /\nplacement: 3 replicas per group; no group has to move\nHOST +ZONE +REPLICAS +STATE\n.*\nb +rack-b +\d+ +up\n/,
  );
  expect(status).toContain(ODD_ESCAPED);
  expect(await run(`member replace --all-groups --remove d --add ${addressOf("a")} --data a`)).toMatch(
    /^1 .*member retire d instead/,
  );

  const { voters = [] } = (await a.locate("g0")) ?? {};
  const outsider = ["a", "b", "c", "d"].find((name) => !voters.includes(name));
  const location = `${outsider} is not a member of group g0, which runs on ${voters.join(", ")}: run the command there`;
  expect(await run(`status --data ${outsider} --group g0 ${PATIENT}`)).toBe(`0 ${location}`);
  expect(await run(`backup --data ${outsider} --group g0 g0.backup`)).toContain(location);
  expect(await run(`backup --data ${voters[0]} --group g0 g0.backup`)).toMatch(/^0 /);

  // Some groups need c in order to leave d.
  await c.close();
  const stuck = await run("member retire d --data a --timeout-ms 13000");
  expect(stuck).toMatch(/^1 d is retiring.*\ngroups? g\d.* cannot move: .*c .*retirement of d continues in the background/s);
  expect(stuck).toMatch(/\d+ groups? ha(s|ve) yet to leave d\n/);
  expect(await run(`status --data a ${PATIENT}`)).toMatch(
    /cannot move: .* to move, and \d+ cannot\n.*\nc +rack-c +- +down\nd .*up, retiring\n/s,
  );
  expect(JSON.parse((await run(`status --json --data b ${PATIENT}`)).slice(2))).toMatchObject({
    endpoints: [{ placement: { replicas: 3, settled: false } }],
  });
  const metrics = a.metrics({ groups: [] });
  expect(metrics).toMatch(/^quorate_raft_placement_host_replicas\{member="a",host="b",zone="rack-b"\} \d+$/m);
  expect(metrics).toMatch(/^quorate_raft_placement_host_retiring\{member="a",host="d",zone="rack-d"\} 1$/m);
  expect(metrics).toMatch(/_placement_moving_groups\{member="a"\} [1-9].*_placement_stuck_groups\{member="a"\} [1-9]/s);
  expect(metrics).toMatch(/^quorate_raft_placement_stuck_group\{member="a",group="g\d+",reason=".+"\} 1$/m);
  expect(await run("member retire b --data a")).toMatch(/^1 .*first add a host under a new name \(quorate member add\)/);
  expect(await run("member retire d --cancel --data b")).toMatch(/^0 d is not retiring/);

  await open("c");
  expect(await run("member retire d --data d --json")).toMatch(/^0 \{"name":"d","retired":true\}/);
  expect(await run("member retire d --data a")).toMatch(/^1 .*has already been retired/);
  expect(await run("group rebuild g0 d --data a")).toMatch(/^1 .*"d" is not a host/);
  expect(await run("group rebuild g0 b --data a")).toMatch(/^0 the replica of g0 on b has been rebuilt/);
}, 120_000);

test("a replica says what it waits for, and is not recovered while it has a leader", async () => {
  const { cwd, addressOf, run, countIn } = await setUp("a", "b");
  const common = { discover: ["a", "b"].map(addressOf), expect: 2, insecure: true, stateMachine, logger };
  const open = (name: string) => openReplica({ ...common, name, address: addressOf(name), directory: join(cwd, name) });
  await using a = await open("a");
  expect(readdirSync(join(cwd, "a")).sort()).toEqual(["lock.0", "lock.1", "replica"]);
  for (const command of ["status", "member list", "backup file"])
    expect(await run(`${command} --data a`)).toMatch(/^1 .*the replica is not serving yet: /);
  await using b = await open("b");
  await add(await a.ready);
  expect(await run("status --data a")).toMatch(/^0 .* yes\n/s);
  expect(await run("member wait --data a")).toMatch(/^0 .*done/s);
  expect(await run("backup --data a file")).toMatch(/^0 /);
  expect(await countIn("file")).toBe(1);
  expect(await run("recover a --in-place --yes")).toMatch(/^1 .*has a leader, so a recovery would split it/s);
  expect(await run(`member remove ${(await b.ready).status().id} --data a`)).toMatch(/^0 .*done/s);
});

test("a store that restarts without a quorum gives a local backup, and opens no additional socket", async () => {
  const { cwd, optionsOf, run } = await setUp("a", "b");
  const open = (name: string, waitUntilReady = true) =>
    closedAtEnd(openStore({ name, cluster: optionsOf(name).cluster, directory: join(cwd, name), logger, waitUntilReady }));
  const [a, b] = await Promise.all([open("a"), open("b")]);
  await a.put("kept", "yes");
  await Promise.all([a.close(), b.close()]);
  await open("a", false);
  await until(
    () => existsSync(join(cwd, "a/local/grpc.sock")),
    () => "the store's socket",
  );
  expect(existsSync(join(cwd, "a/lock.0"))).toBe(false);
  expect(await run("member remove b --group g --data a")).toMatch(/^2 .*has no groups/);
  expect(await run("backup --local --data a file")).toMatch(/^0 /);
  expect(await run("restore file --data restored")).toMatch(/^0 /);
  await using restored = await openStore({ directory: join(cwd, "restored"), logger });
  expect(await restored.get("kept")).toBe("yes");
});
