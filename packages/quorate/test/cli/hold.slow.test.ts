/** `quorate lock` and `quorate lead` as real processes, with signals, standard input and exit codes. */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, symlinkSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { type Child, CLI, Processes, until } from "@quorate/test-support";
import { startCluster, type TestCluster } from "quorate/testing";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Answer, LockClient } from "../server/lock-client.js";

const processes = new Processes();
let cluster: TestCluster;
let client: LockClient;
beforeAll(async () => {
  cluster = await startCluster();
  client = new LockClient(cluster.endpoints.join());
});
afterAll(async () => {
  client.close();
  await processes.endAll();
  await cluster.close();
});

/** Runs `script` in a shell, under a lock or as a leader. The script must start by printing its process ID. */
function hold(words: readonly string[], script: string): Child {
  return processes.node(words.join(" "), CLI, [...words, "--endpoints", cluster.endpoints.join(), "--", "sh", "-c", script]);
}

const pidOf = async (child: Child): Promise<number> => Number(await child.waitForLine((line) => /^\d+$/.test(line), "its id"));

/** The process state as `ps` reports it: T if the process is stopped, and "" if it has exited. */
const stateOf = (pid: number): string =>
  spawnSync("ps", ["-o", "state=", "-p", String(pid)], { encoding: "utf8" })
    .stdout.trim()
    .slice(0, 1);

const untilState = (pid: number, fits: (state: string) => boolean): Promise<void> =>
  until(
    () => fits(stateOf(pid)),
    () => `process ${pid} to be in another state than ${stateOf(pid)}`,
  );

const isGone = (state: string): boolean => state === "" || state === "Z";

/** The keys of who has a lock and who waits for it. */
const candidates = (name: string): Promise<Answer> => client.call("/etcdserverpb.KV/Range", { 1: `${name}/`, 2: `${name}0` });

const untilCandidates = (name: string, number: number): Promise<void> =>
  until(
    async () => (await candidates(name)).count(2) === number,
    () => `${number} candidates for ${name}`,
  );

/** Ends the lease of the only one who has it, as an operator would. */
async function takeAway(name: string): Promise<void> {
  const key = (await candidates(name)).message(2).text(1);
  await client.call("/etcdserverpb.Lease/LeaseRevoke", { 1: BigInt(`0x${key.slice(name.length + 1)}`) });
}

test.concurrent("--try runs the command only if the lock is free", async () => {
  const first = hold(["lock", "tried", "--try"], "echo mine; read -r line");
  await first.waitForLine((line) => line === "mine", "that it holds the lock");
  const second = hold(["lock", "tried", "--try"], "echo never");
  const both = hold(["lock", "tried", "--try", "--timeout-ms", "5"], "echo never");
  expect([await second.ended, await both.ended]).toMatchObject([{ code: 124 }, { code: 2 }]);
  expect([second.lines, second.errors]).toEqual([[], "quorate: the lock tried is held\n"]);
  first.send("");
  expect(await first.ended).toMatchObject({ code: 0 });
});

test.concurrent("locks lists holders and waiters", async () => {
  await using store = cluster.connect();
  await using lock = await store.lock("listed/a", { value: "two\nlines" });
  await using permit = await store.semaphore("listed/b", 2);
  const stop = new AbortController();
  const waiting = store.lock("listed/a", { signal: stop.signal }).catch(() => undefined);
  await untilCandidates("listed/a", 2);
  const list = async (...words: readonly string[]): Promise<readonly string[]> => {
    const child = processes.node("locks", CLI, ["locks", ...words, "--endpoints", cluster.endpoints.join()]);
    expect(await child.ended).toMatchObject({ code: 0 });
    return child.lines;
  };
  const [table, [json = ""], none] = await Promise.all([list("listed/"), list("listed/a", "--json"), list("unlisted")]);
  const owner = [hostname(), String(process.pid), expect.stringMatching(/s$/)];
  expect(table.map((line) => line.split(/ +/))).toEqual([
    ["NAME", "KIND", "STATE", "TOKEN", "LEASE", "HOST", "PID", "AGE", "VALUE"],
    ["listed/a", "lock", "holds", String(lock.token), expect.any(String), ...owner, "two\\u000alines"],
    ["listed/a", "lock", "waits", expect.any(String), expect.any(String), ...owner],
    ["listed/b", "semaphore", "holds", String(permit.token), expect.any(String), ...owner],
  ]);
  expect(JSON.parse(json)).toMatchObject({ locks: [{ name: "listed/a", holders: [{ value: "two\nlines" }], waiters: [{}] }] });
  expect(none).toEqual(["No locks are held."]);
  stop.abort();
  await waiting;
});

test.concurrent("the command gets a fencing token and standard input, and its exit code is passed on", async () => {
  const first = hold(["lock", "tokens"], 'echo "$QUORATE_TOKEN"; read -r line; echo "$line"; exit 7');
  const token = Number(await first.waitForLine(() => true, "its token"));
  const late = hold(["lock", "tokens", "--timeout-ms", "50"], "echo never");
  expect(await late.ended).toMatchObject({ code: 124 });
  expect(late.lines).toEqual([]);
  expect(late.errors).toMatch(/^quorate: lock "tokens" was not acquired within 50 ms: waiting for the key "tokens\/\w+"\n$/);
  const next = hold(["lock", "tokens"], 'echo "$QUORATE_TOKEN"');
  first.send("hello");
  expect(await first.waitForLine(() => true, "what it was told")).toBe("hello");
  expect(await first.ended).toMatchObject({ code: 7 });
  expect(Number(await next.waitForLine(() => true, "its token"))).toBeGreaterThan(token);
  expect(await next.ended).toMatchObject({ code: 0 });
});

test.concurrent("signals are forwarded to the command, which decides how to exit", async () => {
  const child = hold(["lead", "signals"], 'trap "exit 5" TERM; echo $$; while :; do sleep 0.1; done');
  await pidOf(child);
  child.kill("SIGTERM");
  expect(await child.ended).toMatchObject({ code: 5 });
});

test.concurrent("a signal stops a waiter, and removes it from the queue", async () => {
  const holder = hold(["lock", "waits"], "echo $$; read -r _");
  await pidOf(holder);
  const waiting = hold(["lock", "waits"], "echo never");
  await untilCandidates("waits", 2);
  waiting.kill("SIGINT");
  expect(await waiting.ended).toMatchObject({ code: 130 });
  expect(waiting.lines).toEqual([]);
  await untilCandidates("waits", 1);
  // Whoever asks finds out who has it.
  expect((await candidates("waits")).message(2).text(5)).toBe(`${hostname()} ${holder.pid}`);
  holder.send("");
  expect(await holder.ended).toMatchObject({ code: 0 });
  await untilCandidates("waits", 0);
});

/** Prints the id of a process that does not end by itself, nor by SIGTERM. */
const STUBBORN = `sh -c 'trap "" TERM; echo $$; while :; do sleep 0.1; done' & wait`;

test.concurrent("losing the lock kills all of the command's processes, even one that ignores signals", async () => {
  const child = hold(["lock", "lost", "--ttl", "5"], STUBBORN);
  const pid = await pidOf(child);
  await takeAway("lost");
  expect(await child.ended).toMatchObject({ code: 125 });
  expect(child.errors).toBe("quorate: lost the lock lost: stopping sh\n");
  expect(stateOf(pid)).toSatisfy(isGone);
});

test.concurrent("a deposed leader runs its command again when it is reelected", async () => {
  // Short sleeps: a shell that gets SIGINT while it starts a command waits until that command has ended.
  const child = hold(["lead", "places", "--ttl", "5"], 'echo "$QUORATE_TOKEN"; while :; do sleep 0.1; done');
  const token = await pidOf(child);
  await takeAway("places");
  expect(await pidOf(child)).toBeGreaterThan(token);
  child.kill("SIGINT");
  expect(await child.ended).toMatchObject({ code: 130 });
});

test.concurrent("the command does not outlive the process that holds its lock", async () => {
  const child = hold(["lock", "killed", "--ttl", "5"], STUBBORN);
  const pid = await pidOf(child);
  child.kill("SIGKILL");
  await untilState(pid, isGone);
});

test.concurrent("Ctrl-Z suspends the command too, and it resumes only while the lock is held", async () => {
  const children = Object.entries({ kept: "600", lapsed: "5" }).map(([name, ttl]) =>
    hold(["lock", name, "--ttl", ttl], "echo $$; read -r line; echo $line"),
  );
  const pids = await Promise.all(children.map(pidOf));
  for (const child of children) child.kill("SIGTSTP");
  // A SIGCONT that arrives before the holder has stopped itself would be lost.
  for (const pid of [...pids, ...children.map((child) => child.pid)]) await untilState(pid, (state) => state === "T");
  const [kept, lapsed] = children;
  kept?.kill("SIGCONT");
  kept?.send("hello");
  expect(await kept?.waitForLine(() => true, "what it was told")).toBe("hello");
  await untilCandidates("lapsed", 0);
  lapsed?.send("hello");
  lapsed?.kill("SIGCONT");
  expect(await lapsed?.ended).toMatchObject({ code: 125 });
  expect(lapsed?.lines).toEqual([]);
});

const isLinux = process.platform === "linux";
const busybox = spawnSync("sh", ["-c", "command -v busybox"], { encoding: "utf8" }).stdout.trim();

/** A shell that prints its pid, ignores SIGTERM and runs until it is killed. */
const WORKER = `/bin/sh -c 'trap "" TERM; echo $$; while :; do sleep 0.1; done'`;

/** The ways in which a child can separate from the command. In each, the command itself exits at once. */
const ESCAPES = {
  "in the background": `${WORKER} &`,
  "under nohup": `nohup ${WORKER} &`,
  "without an environment": `env -i PATH="$PATH" ${WORKER} &`,
  "in its own process group": `bash -c 'set -m; "$@" &' bash env -i PATH="$PATH" ${WORKER}`,
  "in its own session": `setsid ${WORKER} &`,
  "as a daemon": `setsid sh -c '"$@" &' sh ${WORKER} &`,
};

for (const [how, script] of Object.entries(ESCAPES)) {
  test.skipIf(!isLinux).concurrent(`a child ${how} keeps the lock after the command has exited`, async () => {
    const name = `kept ${how}`;
    const child = hold(["lock", name], `${script}\nexit 3`);
    const pid = await pidOf(child);
    await until(
      () => child.errors.includes("holding the lock until its child processes exit") || !child.running,
      () => "the notice about the child",
    );
    expect((await candidates(name)).count(2)).toBe(1);
    process.kill(pid, "SIGKILL");
    expect(await child.ended).toMatchObject({ code: 3 });
    expect((await candidates(name)).count(2)).toBe(0);
  });

  test.skipIf(!isLinux).concurrent(`a child ${how} is killed when the lock is lost`, async () => {
    const child = hold(["lock", `lost ${how}`, "--ttl", "5"], script);
    const pid = await pidOf(child);
    await takeAway(`lost ${how}`);
    expect(await child.ended).toMatchObject({ code: 125 });
    expect(stateOf(pid)).toSatisfy(isGone);
  });

  test.skipIf(!isLinux).concurrent(`a child ${how} is killed when quorate is killed`, async () => {
    const child = hold(["lock", `killed ${how}`, "--ttl", "5"], script);
    const pid = await pidOf(child);
    child.kill("SIGKILL");
    await untilState(pid, isGone);
  });
}

test.skipIf(!isLinux).concurrent("after SIGTERM, the lock is held until every child has shut down", async () => {
  const worker = `setsid sh -c 'trap "echo stopping; read -r _ <&3; exit" TERM; echo $$; while :; do sleep 0.1; done'`;
  const child = hold(["lock", "draining"], `exec 3<&0; ${worker} & wait`);
  await pidOf(child);
  child.kill("SIGTERM");
  await child.waitForLine((line) => line === "stopping", "that it got the signal");
  expect((await candidates("draining")).count(2)).toBe(1);
  child.send("");
  expect(await child.ended).toMatchObject({ code: 143 });
});

test.concurrent("--no-wait-children releases the lock and leaves the children running", async () => {
  const child = hold(["lock", "daemon", "--no-wait-children"], "sleep 600 >/dev/null 2>&1 & echo $!");
  const pid = await pidOf(child);
  expect(await child.ended).toMatchObject({ code: 0 });
  expect(stateOf(pid)).not.toSatisfy(isGone);
  process.kill(pid, "SIGKILL");
});

test.concurrent("a command that kills quorate as its first action is still stopped", async () => {
  const words = ["lock", "early", "--ttl", "5", "--endpoints", cluster.endpoints.join(), "--"];
  const command = ["sh", "-c", 'trap "" TERM; kill -s KILL "$HOLDER"; echo $$; while :; do sleep 0.1; done'];
  const child = processes.start("early", "sh", ["-c", 'HOLDER=$$ exec "$@"', "sh", process.execPath, CLI, ...words, ...command]);
  await untilState(await pidOf(child), isGone);
});

test.skipIf(!isLinux).concurrent("quorate stops the command if the guard is killed", async () => {
  const child = hold(["lock", "unguarded", "--ttl", "5"], `echo $PPID; setsid ${WORKER} & wait`);
  const [guard, pid] = [await pidOf(child), await pidOf(child)];
  process.kill(guard, "SIGKILL");
  expect(await child.ended).toMatchObject({ code: 125 });
  expect(child.errors).toContain("sh was stopped because its guard process died (SIGKILL)");
  expect(stateOf(pid)).toSatisfy(isGone);
});

test.concurrent("the command is paused while quorate is frozen, and never runs again after the lock has expired", async () => {
  const child = hold(["lock", "frozen", "--ttl", "5"], 'trap "echo ran" TERM; echo $$; read -r _');
  const pid = await pidOf(child);
  child.kill("SIGSTOP");
  await untilState(pid, (state) => state === "T");
  await untilCandidates("frozen", 0);
  child.kill("SIGCONT");
  expect(await child.ended).toMatchObject({ code: 125 });
  expect(child.lines).toEqual([]);
});

test.skipIf(busybox === "").concurrent("the command is killed on a system whose tools are BusyBox (needs busybox)", async () => {
  const tools = processes.folder();
  for (const tool of ["sh", "kill", "sleep", "setsid", "ps"]) symlinkSync(busybox, join(tools, tool));
  const script = `setsid ${WORKER.replace("/bin/sh", "sh")} & wait`;
  const words = ["lock", "busybox", "--ttl", "5", "--endpoints", cluster.endpoints.join(), "--", "sh", "-c", script];
  const child = processes.node("busybox", CLI, words, { PATH: tools });
  const pid = await pidOf(child);
  child.kill("SIGKILL");
  await untilState(pid, isGone);
});

test.skipIf(!isLinux).concurrent("without a terminal, SIGHUP reaches only processes that handle it", async () => {
  const run = (name: string, script: string): Child => {
    const words = ["lock", name, "--endpoints", cluster.endpoints.join(), "--", "sh", "-c", script];
    return processes.start(name, "setsid", ["nohup", process.execPath, CLI, ...words]);
  };
  const child = run("reload", `sh -c 'trap "echo reloaded; exit" HUP; echo $$; while :; do sleep 0.1; done'; echo survived`);
  await pidOf(child);
  child.kill("SIGHUP");
  expect(await child.ended).toMatchObject({ code: 0 });
  expect(child.lines).toEqual(["reloaded", "survived"]);
});

const hasScript = isLinux && spawnSync("script", ["--version"]).status === 0;

test.skipIf(!hasScript).concurrent("under nohup, the command survives the loss of its terminal (needs script)", async () => {
  const log = join(processes.folder(), "log");
  const logged = (text: string): Promise<void> =>
    until(
      () => existsSync(log) && readFileSync(log, "utf8").includes(text),
      () => `"${text}" in the command's output`,
    );
  const command = 'trap "echo hangup; exit" HUP; trap "echo alive; exit" USR2; echo ready; while :; do sleep 0.1; done';
  const line = 'echo $$; exec nohup "$NODE" "$CLI" lock nohup --endpoints "$AT" -- sh -c "$COMMAND" >"$LOG" 2>&1';
  const environment = {
    SHELL: "/bin/sh",
    NODE: process.execPath,
    CLI,
    AT: cluster.endpoints.join(),
    COMMAND: command,
    LOG: log,
  };
  const terminal = processes.start("terminal", "script", ["-qc", line, "/dev/null"], environment);
  const holder = await pidOf(terminal);
  await logged("ready");
  terminal.kill("SIGKILL");
  await terminal.ended;
  process.kill(holder, "SIGHUP");
  process.kill(holder, "SIGUSR2");
  await untilState(holder, isGone);
  await logged("alive");
  expect(readFileSync(log, "utf8")).not.toContain("hangup");
});

test.concurrent("an unreachable cluster is an immediate error", async () => {
  const child = processes.node("nobody", CLI, ["lock", "nobody", "--endpoints", "127.0.0.1:1", "--", "true"]);
  expect(await child.ended).toMatchObject({ code: 125 });
  expect(child.errors).toMatch(/^quorate: no server is reachable: 127.0.0.1:1: connection refused/);
});

test.concurrent("a command that cannot be run gives the same exit codes as a shell", async () => {
  const run = (command: string): Child =>
    processes.node(command, CLI, ["lock", command, "--endpoints", cluster.endpoints.join(), "--", command]);
  const [missing, directory] = [run("no-such-command"), run("/tmp")];
  expect([await missing.ended, missing.errors]).toMatchObject([{ code: 127 }, expect.stringContaining("command not found")]);
  expect([await directory.ended, directory.errors]).toMatchObject([{ code: 126 }, expect.stringContaining("not executable")]);
});
