/** `quorate backup`, `restore` and `group restore` on running hosts with objects. */
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, loadBackup, openRaftHost } from "@quorate/raft";
import { CLI, freePorts, GENEROUS_MS, Processes, until } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test } from "vitest";

const processes = new Processes();
afterAll(() => processes.endAll());

const PATIENT = { timeoutMs: GENEROUS_MS };
const org = defineMachine({
  version: 1,
  initial: { notes: 0 },
  events: {} as { noted: string; closed: null },
  commands: {
    note(state, user: string) {
      state.notes += 1;
      this.emit("noted", user);
    },
    close() {
      this.emit("closed", null);
    },
  },
  queries: { notes: (state) => state.notes },
});
const user = defineMachine({
  version: 1,
  initial: { inbox: [] as string[] },
  commands: { deliver: (state, note: string) => void state.inbox.push(note) },
  queries: { inbox: (state) => state.inbox },
});

async function openHosts(names: string) {
  const [folder, ports] = [processes.folder(), await freePorts(names.length)];
  const cluster = Array.from(names, (name, index) => ({ name, address: `127.0.0.1:${ports[index]}` }));
  const common = {
    cluster,
    objects: { org, user },
    shards: { org: 1, user: 4 },
    placement: { replicas: 3 },
    logger: { info() {}, warn() {}, error() {} },
  };
  const open = async (id: string) => {
    const host = await openRaftHost({ ...common, id, directory: join(folder, id) });
    onTestFinished(() => host.close({ handOver: false }));
    return host;
  };
  const hosts = await Promise.all(Array.from(names, open));
  return { hosts, host: hosts[0] ?? expect.fail(), data: join(folder, names.charAt(0)) };
}

async function quorate(...words: string[]): Promise<string> {
  const command = processes.node("quorate", CLI, words);
  return `${(await command.ended).code}: ${command.lines.join("\n")}${command.errors}`;
}

test("handlers that run during a restore find every object, and create none empty", { timeout: 120_000 }, async () => {
  const backup = join(processes.folder(), "nightly");
  const old = await openHosts("x");
  const users = Array.from({ length: 30 }, (_, index) => `u${index}`);
  for (const name of users) await old.host.objects.user(name, PATIENT).deliver("saved");
  for (const name of users) await old.host.objects.org("acme", PATIENT).note(name);
  await old.host.objects.org("gone", PATIENT).close();
  expect(await quorate("backup", old.data, backup)).toMatch(/^0: [^\n]*saved 5 groups, [\d.]+ \w+$/);
  expect(await quorate("backup", "--local", old.data, `${backup}-local`)).toMatch(/^0: .*is not a consistent cut/s);
  expect(await quorate("backup", old.data, backup)).toMatch(/^1: .*already contains a backup/);
  expect(await quorate("backup", old.data, backup, "--keep", "3")).toMatch(/^2: .*cannot use --keep/);
  expect(await quorate("backup", "--check", backup)).toMatch(/^0: .*intact, 5 groups/);
  expect(await quorate("restore", backup, "--data", join(backup, "none"))).toMatch(/^1: .*no host is running/);
  expect(await quorate("restore", backup, "--data", old.data, "--leases")).toMatch(/^2: .*--leases does not apply/);
  expect(await quorate("restore", backup, "--data", old.data)).toMatch(/^1: .*already has groups "\/org\/0\/1"/);

  const { hosts, host, data } = await openHosts("abcd");
  for (const { objects } of hosts)
    objects.org.handle({
      noted: (name) => objects.user(name, PATIENT).deliver("noted"),
      closed: () => objects.org.remove("gone"),
    });
  expect(await quorate("restore", backup, "--data", data)).toMatch(/^0: .*restored 5 groups.*the restore has opened/s);
  const inboxOf = (name: string) => host.objects.user(name, PATIENT).inbox();
  for (const name of users) {
    await until(
      async () => (await inboxOf(name)).includes("noted"),
      () => `a note for ${name}`,
    );
    expect((await inboxOf(name))[0]).toBe("saved");
  }
  await until(
    async () => (await host.objects.org.list()).length === 1,
    () => "an object to remove itself",
  );
  await host.removeGroup("/org/0/1", { force: true, ...PATIENT });
  expect(await quorate("restore", backup, "--data", data)).toMatch(
    /^0: "\/org\/0\/1" has been removed.*an earlier run had restored 5/s,
  );
  expect(await quorate("restore", "--cancel", "--data", data)).toMatch(/^0: no restore is in progress/);

  const [file = ""] = readdirSync(backup);
  rmSync(join(backup, file));
  expect(await quorate("backup", "--check", backup)).toMatch(/^1: "[\w/]+": .* is missing.*is incomplete/s);
  expect(await quorate("restore", backup, "--data", data, "--json")).toMatch(/^1: \{"failures":\[\{"name":.*--force/s);
});

test("an object is rolled back under traffic, and only from a backup of its kind", { timeout: 120_000 }, async () => {
  const { hosts, host, data } = await openHosts("abc");
  const [backup, file] = [join(processes.folder(), "nightly"), join(processes.folder(), "ann.backup")];
  await host.objects.user("ann", PATIENT).deliver("saved");
  await host.objects.org("acme", PATIENT).note("ann");
  await host.backup(backup);
  expect(await quorate("backup", data, file, "--group", "user/ann")).toMatch(/^0: /);
  await host.objects.user("ann", PATIENT).deliver("wrong");
  for (const path of [backup, file])
    expect((await loadBackup(path, user, { object: "user/ann" })).state).toEqual({ inbox: ["saved"] });
  await expect(loadBackup(file, user)).rejects.toThrow("select one with the option object");
  await expect(loadBackup(file, user, { object: "user/bob" })).rejects.toThrow('has no object "user/bob"');
  await expect(loadBackup(file, user, { object: "ann" })).rejects.toThrow("a kind and a name");

  const restore = (...words: string[]) => quorate("group", "restore", ...words, "--data", data);
  expect(await restore("user/ann", backup)).toMatch(/^1: .*exists.*--replace/);
  expect(await restore("org/acme", file, "--replace")).toMatch(/^1: .*holds an object of the kind "user"/);
  expect(await restore("user/bob", file)).toMatch(/^1: .*has no object "user\/bob"/);

  const seen = new Set<string | undefined>();
  const traffic = new AbortController();
  const clients = hosts.map(async ({ objects }) => {
    while (!traffic.signal.aborted) {
      await objects
        .user("ann", PATIENT)
        .deliver("later")
        .catch((error: { outcome: string }) => expect(error.outcome).toBe("unknown"));
      seen.add((await objects.user("ann", PATIENT).inbox())[0]);
    }
  });
  const results = [await restore("user/ann", backup, "--replace"), await restore("user/ann", file, "--replace")];
  traffic.abort();
  await Promise.all(clients);
  for (const result of results) expect(result).toMatch(/^0: user\/ann has been restored, and runs on a, b, c.*not rolled back/s);
  expect([...seen]).toEqual(["saved"]);
  expect(await host.objects.user("ann", PATIENT).inbox()).not.toContain("wrong");
});
