/** `quorate etcd` as scripts and unit files use it: real processes, directories and ports. */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CertificateFolder, type Child, CLI, freePorts, Processes, present, until } from "@quorate/test-support";
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { Cluster } from "../../../src/protocol/gen/cluster_pb.js";
import { call, flags, get, put, ready, startEtcd, stop, type Target } from "./members.js";

let processes: Processes;
let folder: string;
let ports: number[];

beforeEach(async () => {
  processes = new Processes();
  folder = processes.folder();
  ports = await freePorts(9);
});
afterEach(() => processes.endAll());

/** The ports and flags of the member with this number. */
function member(number: number, name: string, scheme = "http") {
  const [port = 0, peerPort = 0, metricsPort = 0] = ports.slice(3 * number);
  const peerUrl = `${scheme}://127.0.0.1:${peerPort}`;
  const directory = join(folder, String(number));
  const clientUrl = `${scheme}://127.0.0.1:${port}`;
  const urls = { "listen-client-urls": clientUrl, "advertise-client-urls": clientUrl, "listen-peer-urls": peerUrl };
  const args = flags({ name, "data-dir": directory, ...urls, "strict-reconfig-check": false });
  const initial = (cluster: string, more = {}): string[] => [
    ...args,
    ...flags({ "initial-advertise-peer-urls": peerUrl, "initial-cluster": cluster, ...more }),
  ];
  return { port, peerPort, metricsPort, peerUrl, directory, args, initial, entry: `${name}=${peerUrl}` };
}

async function untilListed(target: Target, names: readonly string[]): Promise<void> {
  let listed: string[] = [];
  const isListed = async (): Promise<boolean> => {
    const { members } = await call(target, Cluster.method.memberList, {});
    listed = members.map(({ name, clientURLs }) => (clientURLs.length > 0 ? name : "")).sort();
    return listed.join() === names.toSorted().join();
  };
  await until(isListed, () => `the members ${names.join()}, not ${listed.join()}`);
}

describe("quorate etcd", () => {
  it("grows a cluster as kubeadm does, with TLS and long names, and restarts it without the initial flags", async () => {
    const certificates = new CertificateFolder();
    onTestFinished(() => certificates.remove());
    const tls = certificates.authority("ca").issue("node");
    const security = flags({
      "cert-file": tls.certFile,
      "key-file": tls.keyFile,
      "trusted-ca-file": tls.trustedCaFile,
      "client-cert-auth": true,
      "peer-cert-file": tls.certFile,
      "peer-key-file": tls.keyFile,
      "peer-trusted-ca-file": tls.trustedCaFile,
      "peer-client-cert-auth": true,
      "experimental-initial-corrupt-check": true,
      "experimental-watch-progress-notify-interval": "5s",
      "snapshot-count": 10_000,
    });
    const names = ["1", "2", "3"].map((end) => `${"control-plane.é#".repeat(6)}${end}`);
    const members = names.map((name, number) => member(number, name, "https"));
    const first = present(members[0], "member");
    const target = { port: first.port, tls };
    const children: Child[] = [];
    for (const [number, each] of members.entries()) {
      if (number > 0) await call(target, Cluster.method.memberAdd, { peerURLs: [each.peerUrl] });
      const cluster = members.slice(0, number + 1).map(({ entry }) => entry);
      const more = { "listen-metrics-urls": `http://127.0.0.1:${each.metricsPort}` };
      const state = number === 0 ? { "initial-cluster-token": "first" } : { "initial-cluster-state": "existing" };
      children.push(await ready(startEtcd(processes, [...each.initial(cluster.join(), { ...more, ...state }), ...security])));
      await untilListed(target, names.slice(0, number + 1));
    }
    await put(target, "k", "v");
    const status = async (path: string): Promise<number> => (await fetch(`http://127.0.0.1:${first.metricsPort}${path}`)).status;
    expect(await Promise.all(["/livez", "/readyz", "/health", "/metrics"].map(status))).toEqual([200, 200, 200, 200]);
    expect(await Promise.all(["/version", "/v3/kv/range"].map(status))).toEqual([404, 404]);
    await expect(get({ port: first.metricsPort }, "k")).rejects.toThrow();

    expect(await Promise.all(children.map(stop))).toEqual([0, 0, 0]);
    const warnings = children.map(({ errors }) => errors.split("\n").filter((line) => line.includes("only initial member")));
    expect(warnings).toEqual([[expect.stringMatching(/^\{"level":"warn".*--initial-cluster-state existing/)], [], []]);
    await Promise.all(members.map(({ args }) => ready(startEtcd(processes, [...args, ...security]))));
    for (const { port } of members) expect(await get({ port, tls }, "k")).toBe("v");
  });

  it("restarts initial members without their flags, and forces a new cluster from one of them", async () => {
    const [a, b] = [member(0, "a", "https"), member(1, "b", "https")];
    const plain = (port: number): string[] => ["--peer-auto-tls", `--listen-client-urls=http://127.0.0.1:${port}`];
    const startBoth = (argsOf: (each: typeof a) => string[]) =>
      Promise.all([a, b].map((each) => ready(startEtcd(processes, [...argsOf(each), ...plain(each.port)]))));
    const before = await startBoth((each) => each.initial(`${a.entry},${b.entry}`));
    await put(a, "k", "v");
    await Promise.all(before.map(stop));
    const after = await startBoth((each) => each.args);
    expect(await get(b, "k")).toBe("v");
    await Promise.all(after.map(stop));

    const forcing = [...a.args, ...plain(a.port), "--force-new-cluster"];
    const forced = await ready(startEtcd(processes, forcing));
    expect(forced.errors).toContain("forced a new cluster without b");
    await untilListed(a, ["a"]);
    await put(a, "later", "w");
    await stop(forced);

    // An interrupted swap: the log is in place, the identity is not, and the marker still blocks the directory.
    const previous = join(a.directory, "before-force-new-cluster");
    mkdirSync(join(a.directory, "new-cluster"));
    renameSync(join(a.directory, "identity"), join(a.directory, "new-cluster", "identity"));
    for (const file of ["identity", "do-not-start"]) renameSync(join(previous, file), join(a.directory, file));
    const again = await ready(startEtcd(processes, forcing));
    expect(again.errors).not.toContain("forced a new cluster");
    expect([await get(a, "k"), await get(a, "later")]).toEqual(["v", "w"]);
  });

  it("starts on a restored directory, logs JSON, notifies systemd, and exits with 0 when it is removed", async () => {
    const [old, restored, joining] = [member(0, "old"), member(1, "restored"), member(2, "new")];
    writeFileSync(join(folder, "systemd-notify"), `#!/bin/sh\necho "$NOTIFY_SOCKET $*" > "$0.called"\n`, { mode: 0o755 });
    const source = await ready(startEtcd(processes, [...old.args, "--max-wals=3"], { NOTIFY_SOCKET: "@mock", PATH: folder }));
    await put(old, "k", "v");
    const called = join(folder, "systemd-notify.called");
    await expect
      .poll(() => existsSync(called) && readFileSync(called, "utf8"), { timeout: 20_000 })
      .toBe(`@mock --ready --pid=${source.pid}\n`);
    await stop(source);
    const lines: unknown[] = source.errors
      .trim()
      .split("\n")
      .map((line): unknown => JSON.parse(line));
    expect(lines[0]).toEqual({
      level: "warn",
      ts: expect.any(String),
      caller: "quorate",
      msg: expect.stringMatching(/^--max-wals is ignored: /),
    });

    const file = join(folder, "backup");
    const cluster = ["--name", "other", "--cluster", `other=127.0.0.1:${restored.peerPort}`];
    for (const args of [
      ["backup", old.directory, file, "--uncommitted"],
      ["restore", file, "--data", restored.directory, ...cluster],
    ]) {
      const child = processes.node("quorate", CLI, args);
      expect((await child.ended).code, child.errors).toBe(0);
    }
    await ready(startEtcd(processes, restored.initial(restored.entry)));
    expect(await get(restored, "k")).toBe("v");

    await call(restored, Cluster.method.memberAdd, { peerURLs: [joining.peerUrl], isLearner: true });
    const args = joining.initial(`${restored.entry},${joining.entry}`, { "initial-cluster-state": "existing" });
    const learner = await ready(startEtcd(processes, args));
    await untilListed(restored, ["restored", "new"]);
    const { members } = await call(restored, Cluster.method.memberList, {});
    await call(restored, Cluster.method.memberRemove, {
      ID: present(
        members.find(({ isLearner }) => isLearner),
        "learner",
      ).ID,
    });
    expect((await learner.ended).code).toBe(0);
    expect(learner.errors).toContain("was removed from the cluster");
  });

  it("creates nothing if no member of the existing cluster responds", async () => {
    const [a, b] = [member(0, "a"), member(1, "b")];
    const child = startEtcd(processes, b.initial(`${a.entry},${b.entry}`, { "initial-cluster-state": "existing" }));
    expect((await child.ended).code).toBe(1);
    expect(child.errors).toContain(`no member in --initial-cluster responds (127.0.0.1:${a.peerPort}: connection refused`);
    expect(existsSync(b.directory)).toBe(false);
  });

  it.each(["etcd", "serve"])("%s leaves a data directory of etcd unchanged", async (command) => {
    const { args, directory, port, peerPort } = member(0, "a", "https");
    mkdirSync(join(directory, "member", "snap"), { recursive: true });
    const serveArgs = flags({
      name: "a",
      data: directory,
      cluster: `a=127.0.0.1:${peerPort}`,
      "client-listen": `127.0.0.1:${port}`,
    });
    const child = processes.node(command, CLI, [
      command,
      ...(command === "etcd" ? [...args, "--auto-tls", "--peer-auto-tls"] : serveArgs),
    ]);
    expect((await child.ended).code).toBe(1);
    expect(child.errors).toMatch(/is a data directory of etcd, and was not changed.*quorate import/);
    expect(readdirSync(directory, { recursive: true })).toEqual(["member", join("member", "snap")]);
  });
});
