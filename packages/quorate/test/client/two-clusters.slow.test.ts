/**
 * A client whose endpoints belong to two real clusters, and innocent clients whose endpoints only seem to. Runs against Quorate and
 * each etcd in `ETCD_PROGRAMS`.
 */
import { spawnSync } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts, GENEROUS_MS, Processes } from "@quorate/test-support";
import { describe, expect, onTestFinished, test } from "vitest";
import { type ConnectAuthOptions, connect, type Store } from "../../src/client/index.js";
import { relay, silentPort } from "./mock-server.js";
import { etcdLauncher, etcdVersion, QUORATE, SecuredCluster } from "./secured.js";

const APP = { user: "app", password: "app-secret" };
const PATIENT = { timeoutMs: GENEROUS_MS };
const POLL = { timeout: GENEROUS_MS };
const HAS_NGINX = spawnSync("nginx", ["-v"]).status === 0;
const BUILT = new URL("../../dist/index.js", import.meta.url);
const ETCDS = (process.env["ETCD_PROGRAMS"] ?? "etcd").split(",").flatMap((program) => {
  const version = etcdVersion(program);
  return version === null ? [] : [[`etcd ${version}`, etcdLauncher(program)] as const];
});

const portOf = (endpoint = ""): number => Number(endpoint.split(":")[1]);

function open(endpoints: readonly string[], auth?: ConnectAuthOptions): Store & { readonly warnings: string[] } {
  const warnings: string[] = [];
  const logger = { log() {}, warn: (message: string) => void warnings.push(message), error() {} };
  const store = connect({ endpoints, auth, logger });
  onTestFinished(() => store.close());
  return Object.assign(store, { warnings });
}

/** The outcome and the message of a write that fails, or "written". */
function tryWrite(store: Store): Promise<string> {
  return store.put("app/probe", "1", { timeoutMs: 300 }).then(
    () => "written",
    (error: Error & { outcome: string }) => `${error.outcome}: ${error.message}`,
  );
}

async function expectOneHistory(store: Store): Promise<void> {
  for (let count = 0; count < 12; count += 1) {
    await store.put(`app/${count}`, "paid", PATIENT);
    expect(await store.get(`app/${count}`, PATIENT)).toBe("paid");
  }
}

/** Returns one endpoint for each list of upstream servers, over which nginx balances single requests. */
async function nginx(upstreams: readonly (readonly string[])[]): Promise<string[]> {
  const processes = new Processes();
  onTestFinished(() => processes.endAll());
  const directory = processes.folder();
  const endpoints = (await freePorts(upstreams.length)).map((port) => `127.0.0.1:${port}`);
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);
  const servers = upstreams.map(
    (list, index) => `upstream u${index} { ${list.map((each) => `server ${each};`).join(" ")} }
      server { listen ${endpoints[index]} http2; location / { grpc_pass u${index}; grpc_next_upstream off; } }`,
  );
  const http = `http { access_log off; ${paths.join(" ")} ${servers.join("\n")} }`;
  writeFileSync(join(directory, "nginx.conf"), `daemon off; master_process off; pid pid; error_log stderr; events {} ${http}`);
  processes.start("nginx", "nginx", ["-p", directory, "-c", "nginx.conf"]);
  return endpoints;
}

const SERVERS = [["quorate", QUORATE] as const, ...ETCDS];

describe.each(SERVERS)("%s", (server, launch) => {
  describe.each([undefined, APP])("with the credentials %o", (auth) => {
    const start = (prefix: string, size = 1): Promise<SecuredCluster> =>
      auth === undefined ? SecuredCluster.start(launch, { prefix, size }) : SecuredCluster.withApp(launch, { prefix, size });

    test("new calls fail beside a second cluster, while a held lock is renewed and released", async () => {
      const [right, wrong] = [await start("a"), await start("b")];
      await wrong.stopMember(0);
      const endpoints = [...right.endpoints, ...wrong.endpoints];
      const store = open(endpoints, auth);
      const lock = await store.tryLock("app/lock", { ttlMs: 6000 });
      const witness = right.connect(auth);
      const lease = await store.lease({ ttlMs: 6000 });
      await wrong.startMember(0);
      const refusal = new RegExp(`^not-executed: .*different clusters.*${endpoints[0]}.*${endpoints[1]}`);
      await expect.poll(() => tryWrite(store), POLL).toMatch(refusal);
      expect(store.warnings).toEqual([expect.stringContaining("new calls are refused")]);
      const late = open(endpoints, auth);
      await expect.poll(() => tryWrite(late), POLL).toMatch(/different clusters/);

      // A key with a longer TTL than the leases expires first only if their renewals continue.
      await witness.put("app/clock", "1", { ttlMs: 7000 });
      await expect.poll(() => witness.get("app/clock"), POLL).toBeFalsy();
      lease.check();
      expect(await witness.tryLock("app/lock")).toBeNull();
      await lock?.release();
      expect(await witness.tryLock("app/lock")).not.toBeNull();

      await wrong.stopMember(0);
      await expectOneHistory(store);
    });

    test("a client moves to the cluster that remains after a conflict", async () => {
      const [right, wrong] = [await start("a"), await start("b")];
      // The client logs in to the wrong cluster, whose log is longer.
      await expectOneHistory(wrong.connect(auth));
      await right.stopMember(0);
      const store = open([...right.endpoints, ...wrong.endpoints], auth);
      await store.put("app/era", "wrong", PATIENT);
      await right.startMember(0);
      await expect.poll(() => tryWrite(store), POLL).toMatch(/different clusters/);
      await wrong.stopMember(0);
      expect(await store.get("app/era", PATIENT)).toBeFalsy();
    });

    test("a leftover member, a dead endpoint and a silent one do no harm, even during an election", async () => {
      const [right, old] = [await start("a", 3), await start("b", 2)];
      await old.stopMember(1);
      const leftover = old.endpoints[0] ?? "";
      await expect.poll(() => tryWrite(open([leftover], auth)), POLL).toMatch(/no leader/);
      const silent = await relay(portOf(right.endpoints[0]));
      const [dead] = await freePorts(1);
      const store = open([leftover, `127.0.0.1:${dead}`, silent.address, ...right.endpoints], auth);
      await expectOneHistory(store);
      silent.target = await silentPort();
      silent.freeze();
      await expect.poll(() => tryWrite(store), POLL).toBe("written");
      for (const index of [0, 1, 2]) {
        await right.stopMember(index);
        await expect.poll(() => store.get("app/0", PATIENT), POLL).toBe("paid");
        await right.startMember(index);
        await open([right.endpoints[index] ?? ""], auth).get("app/0", PATIENT);
      }
      expect(store.warnings.join()).not.toContain("different clusters");
    });

    test("a client follows a restore behind the same addresses", async () => {
      const [before, after] = [await start("a"), await start("b")];
      // etcd holds a token from another cluster until its log has reached the index in that token.
      await expectOneHistory(after.connect(auth));
      await after.connect(auth).put("app/era", "restored");
      const fronts = [await relay(portOf(before.endpoints[0])), await relay(portOf(before.endpoints[0]))];
      const addresses = fronts.map(({ address }) => address);
      const stores = [open(addresses, auth)];
      if (HAS_NGINX) stores.push(open(await nginx(addresses.map((each) => [each])), auth));
      for (const store of stores) await store.get("app/era", PATIENT);
      await before.stopMember(0);
      for (const front of fronts) front.target = portOf(after.endpoints[0]);
      for (const store of stores) {
        expect(await store.get("app/era", { timeoutMs: 9000 })).toBe("restored");
        expect(store.warnings).toEqual([]);
      }
    });

    test.skipIf(!HAS_NGINX)("load balancers may spread the requests of one connection over all members", async () => {
      const { endpoints } = await start("a", 3);
      const store = open(await nginx([endpoints, endpoints]), auth);
      await store.revision(PATIENT);
      await expectOneHistory(store);
      expect(store.warnings).toEqual([]);
    });
  });

  test("the members of one cluster share the client's login", async () => {
    // A member of etcd rejects a simple token if it has yet to apply the login, and the client must then log in again.
    const cluster = await SecuredCluster.withApp(launch, { size: 3, tokens: server === "quorate" ? "simple" : "jwt" });
    let logins = 0;
    const password = (): string => {
      logins += 1;
      return APP.password;
    };
    await expectOneHistory(open(cluster.endpoints, { user: APP.user, password }));
    expect(logins).toBe(1);
  });
});

test.skipIf(!existsSync(BUILT))("a program exits without closing its store, but not before its first watch event", async () => {
  const [first, second] = [await SecuredCluster.start(QUORATE), await SecuredCluster.start(QUORATE, { prefix: "b" })];
  await first.connect().put("a", "1");
  const processes = new Processes();
  onTestFinished(() => processes.endAll());
  const twin = await relay(portOf(first.endpoints[0]));
  const program = `import { connect } from ${JSON.stringify(BUILT.href)};
    const torn = connect({ endpoints: "${first.endpoints[0]},${second.endpoints[0]},127.0.0.1:${(await freePorts(1))[0]}" });
    while (await torn.revision({ timeoutMs: 300 }).then(() => true, (error) => !error.message.includes("different clusters")));
    for await (const event of connect({ endpoints: "${first.endpoints[0]},${twin.address}" }).watch("a")) break;`;
  const child = processes.start("program", process.execPath, ["--input-type=module", "--eval", program]);
  expect(await child.ended).toMatchObject({ code: 0 });
});
