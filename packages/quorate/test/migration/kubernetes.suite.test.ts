/** A Kubernetes API server is migrated from etcd to Quorate and back: `npm run suite -- kubernetes`. */
import { join } from "node:path";
import { CertificateFolder, Processes, until } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ApiServer, type KubeObject } from "./api-server.js";
import { Cluster, type EtcdPrograms, type Member, type Program, QUORATE, run } from "./cluster.js";
import { COLLECTIONS, createObjects, OBJECTS_PER_KIND } from "./kubernetes-objects.js";

const GIVEN = process.env["KUBERNETES_PROGRAMS"];
if (GIVEN === undefined) console.log("run npm run suite -- kubernetes");

const QUORATE_ETCD: Program = [...QUORATE, "etcd"];
const CONFIG_MAPS = "/api/v1/namespaces/default/configmaps";
const WRITES_PER_PHASE = 50;

describe.skipIf(GIVEN === undefined)("kube-apiserver", { timeout: 600_000 }, () => {
  const { etcd, etcdctl, etcdutl, apiserver } = JSON.parse(GIVEN ?? "{}") as EtcdPrograms & { readonly apiserver: string };
  const processes = new Processes();
  let certificates: CertificateFolder;
  let tlsFlags: readonly string[];
  let kubeadmFlags: (member: Member) => readonly string[];
  let cluster: Cluster;
  let api: ApiServer;
  let expected: readonly KubeObject[];

  const allObjects = async (): Promise<readonly KubeObject[]> =>
    (await Promise.all(COLLECTIONS.map((path) => api.list(path)))).flatMap(({ items }) => items);

  beforeAll(async () => {
    certificates = new CertificateFolder();
    const authority = certificates.authority("etcd-ca");
    const [server, peer] = [authority.issue("server"), authority.issue("peer")];
    const client = authority.issue("kube-apiserver-etcd-client", { names: null, extendedKeyUsage: "clientAuth" });
    tlsFlags = [`--cacert=${client.trustedCaFile}`, `--cert=${client.certFile}`, `--key=${client.keyFile}`];
    // With the names and URLs that the cluster adds, these are the flags in the static pod of kubeadm 1.34.
    kubeadmFlags = ({ metricsUrl }) => [
      `--cert-file=${server.certFile}`,
      "--client-cert-auth=true",
      "--feature-gates=InitialCorruptCheck=true",
      `--key-file=${server.keyFile}`,
      `--listen-metrics-urls=${metricsUrl}`,
      `--peer-cert-file=${peer.certFile}`,
      "--peer-client-cert-auth=true",
      `--peer-key-file=${peer.keyFile}`,
      `--peer-trusted-ca-file=${authority.certFile}`,
      "--snapshot-count=10000",
      `--trusted-ca-file=${authority.certFile}`,
      "--watch-progress-notify-interval=5s",
    ];
    cluster = await Cluster.plan(processes, 3, client);
    api = await ApiServer.plan(processes, apiserver, [
      `--etcd-servers=${cluster.members.map(({ clientUrl }) => clientUrl).join(",")}`,
      `--etcd-cafile=${client.trustedCaFile}`,
      `--etcd-certfile=${client.certFile}`,
      `--etcd-keyfile=${client.keyFile}`,
    ]);
  });

  afterAll(async () => {
    await processes.endAll();
    certificates.remove();
  });

  /** Replaces the store with one that is restored from `file`, and checks what the restarted API server finds there. */
  async function switchTo(restore: Program, server: Program, file: string): Promise<void> {
    await cluster.killAll();
    cluster = cluster.successor();
    await cluster.restore(restore, file);
    await cluster.start(server, kubeadmFlags);
    await api.start();
    expect(await allObjects()).toEqual(expected);
    for (const { metricsUrl } of cluster.members)
      for (const probe of ["/livez", "/readyz"]) expect((await fetch(metricsUrl + probe)).status, probe).toBe(200);
  }

  /** Kills the store's leader while one client creates objects and another watches them. */
  async function surviveLeaderKill(label: string): Promise<void> {
    const { metadata } = await api.list(CONFIG_MAPS);
    const watch = await api.watch(CONFIG_MAPS, metadata.resourceVersion);
    const created: string[] = [];
    let wanted = Number.POSITIVE_INFINITY;
    let longestMs = 0;
    const writing = (async () => {
      while (created.length < wanted) {
        const [name, began] = [`${label}-${created.length}`, performance.now()];
        // A write whose response was lost may have succeeded, and its retry is then a conflict.
        const isStored = async (): Promise<boolean> =>
          [201, 409].includes((await api.call("POST", CONFIG_MAPS, { metadata: { name } })).status);
        await until(isStored, () => `${name} to be created`, 120_000, 100);
        longestMs = Math.max(longestMs, performance.now() - began);
        created.push(name);
      }
    })();
    await until(
      () => created.length >= WRITES_PER_PHASE,
      () => "the first writes",
    );
    const leader = await cluster.leader();
    await cluster.kill(leader.name);
    wanted = created.length + WRITES_PER_PHASE;
    await writing;
    const seen = (): readonly string[] => watch.names.filter((name) => name.startsWith(label));
    await until(
      () => seen().length >= created.length,
      () => `the watch to deliver ${created.length} objects, not ${seen().length}`,
    );
    expect({ names: seen(), isOpen: watch.isOpen() }).toEqual({ names: created, isOpen: true });
    watch.close();
    console.log(
      `${label}: ${created.length} writes and watch events across the leader kill; the slowest took ${Math.round(longestMs)} ms`,
    );
    cluster.launch(label === "quorate" ? QUORATE_ETCD : [etcd], leader, kubeadmFlags(leader));
    await cluster.leader();
  }

  test("stores its objects in etcd", async () => {
    await cluster.start([etcd], kubeadmFlags);
    await api.start();
    await createObjects(api);
    expected = await allObjects();
    expect(expected.length).toBeGreaterThan(7 * OBJECTS_PER_KIND);
    console.log(`${expected.length} objects of ${COLLECTIONS.length} kinds`);
  });

  test("finds every object intact in three Quorate members", async () => {
    const file = join(processes.folder(), "etcd.db");
    await api.stop();
    await run(processes, [etcdctl], `--endpoints=${cluster.first.clientUrl}`, ...tlsFlags, "snapshot", "save", file);
    await switchTo([...QUORATE, "import", "--bump-revision=0"], QUORATE_ETCD, file);
  });

  test("loses no write and no watch event when Quorate's leader is killed", async () => {
    await surviveLeaderKill("quorate");
    const before = expected;
    expected = await allObjects();
    expect(expected.filter(({ metadata }) => !metadata.name.startsWith("quorate-"))).toEqual(before);
  });

  test("finds every object intact back in etcd", async () => {
    const file = join(processes.folder(), "exported.db");
    await api.stop();
    await run(processes, QUORATE, "export", cluster.first.clientUrl, file, ...tlsFlags);
    await switchTo([etcdutl, "snapshot", "restore"], [etcd], file);
  });

  test("loses no write and no watch event when etcd's leader is killed", () => surviveLeaderKill("etcd"));
});
