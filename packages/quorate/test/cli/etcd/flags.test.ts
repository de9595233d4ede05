/** How `quorate etcd` reads etcd's flags, variables and config file. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { FLAGS, flagNamed } from "../../../src/cli/etcd/flags.js";
import { EtcdLog } from "../../../src/cli/etcd/log.js";
import { initialCluster, shortened } from "../../../src/cli/etcd/peers.js";
import { run } from "../../../src/cli/program.js";
import { NO_ACTIONS } from "../no-actions.js";
import { settingsOf } from "./settings-of.js";

const folder = mkdtempSync(join(tmpdir(), "quorate-etcd-flags-"));
afterAll(() => rmSync(folder, { recursive: true }));

function configFile(content: string | Uint8Array): string {
  const path = join(folder, "etcd.yml");
  writeFileSync(path, content);
  return `--config-file=${path}`;
}

const TLS = "--listen-client-urls=https://127.0.0.1:1 --advertise-client-urls=https://127.0.0.1:1";
const PEER_TLS = "--listen-peer-urls=https://127.0.0.1:2";

describe("the command line", () => {
  it("has etcd's defaults", async () => {
    const settings = await settingsOf("");
    expect(settings.options).toEqual({
      directory: "default.etcd",
      listenPeer: "localhost:2380",
      heartbeatIntervalMs: 100,
      electionTimeoutMs: 1000,
      autoCompaction: null,
      snapshotFormat: "etcd",
      auth: { certificateUsers: false },
      gateway: { allowedOrigins: [], allowedHosts: [] },
      clientListeners: [expect.objectContaining({ address: { host: "localhost", port: 2379 }, serves: "everything" })],
      publishedName: "default",
      peerAutoTls: false,
      insecure: true,
      healthNeedsLeader: false,
      insecureClients: true,
      advertiseClientUrls: ["http://localhost:2379"],
      strictReconfiguration: true,
    });
    expect(initialCluster(settings.given, "default", settings.peer).members).toEqual([
      { name: "default", address: "localhost:2380" },
    ]);
    expect(settings.given.warnings).toEqual([]);
  });

  it("follows Go's syntax", async () => {
    const { options } = await settingsOf(
      "-name x --name=a=b -snapshot-count=0x10 --snapshot-catchup-entries 010 --quota-backend-bytes 1_000_000 -enable-grpc-gateway=F " +
        "--experimental-watch-progress-notify-interval 1m30s --auto-compaction-retention 2 --bcrypt-cost=0 --cert-file= --",
    );
    expect(options).toMatchObject({
      directory: "a=b.etcd",
      snapshotLogEntries: 16,
      trailingEntries: 8,
      quotaBytes: 1_000_000,
      gateway: false,
      watchProgressNotifyIntervalMs: 90_000,
      autoCompaction: { mode: "periodic", periodMs: 7_200_000, schedule: "etcd" },
    });
  });

  it("maps the flags for tokens", async () => {
    expect((await settingsOf("--auth-token-ttl=5 --bcrypt-cost=4 --client-cert-auth")).options.auth).toEqual({
      tokenTtlMs: 5000,
      bcryptCost: 4,
      certificateUsers: true,
    });
    expect((await settingsOf("--auth-token=jwt,pub-key=p=1,priv-key=k,sign-method=RS256,ttl=1s")).options.auth).toMatchObject({
      tokenTtlMs: 1000,
      jwt: { algorithm: "RS256", privateKeyFile: "k", publicKeyFile: "p=1" },
    });
  });

  it("warns of ignored flags, of security flags on URLs without TLS, and of a quota that does not fit", async () => {
    const { given, options } = await settingsOf(
      "--max-wals=3 --client-cert-auth --peer-auto-tls --max-txn-ops=1000000 --quota-backend-bytes=999999999999999",
    );
    expect(given.warnings).toEqual([
      expect.stringMatching(/^--max-wals is ignored: /),
      expect.stringContaining("--client-cert-auth has no effect"),
      expect.stringContaining("--peer-auto-tls has no effect"),
      expect.stringContaining(`the quota is ${options.quotaBytes} bytes`),
      expect.stringContaining("the limit is 65536"),
    ]);
  });

  it.each([
    ["--bcrypt-cost=3", { auth: { certificateUsers: false } }, "the default cost is used"],
    ["--auth-token=jwt,sign-method=RS256,ttl=,key=k", { auth: { jwt: { algorithm: "RS256" } } }, "unknown option key"],
    ["--auth-token-ttl=99999999999", { auth: { tokenTtlMs: 3_153_600_000_000 } }, "the limit is"],
    ["--auto-compaction-mode=revision --auto-compaction-retention=1h", { autoCompaction: { revisions: 3.6e12 } }, "nanosecond"],
    ["--auto-compaction-retention=500ms", { autoCompaction: { periodMs: 1000 } }, "the limit is 1s"],
    ["--snapshot-count=9999999999", { snapshotLogEntries: 1e9 }, "the limit is"],
    ["--heartbeat-interval=1 --election-timeout=10", { heartbeatIntervalMs: 5, electionTimeoutMs: 25 }, "the limit is 5"],
  ])("starts with %s, as etcd does, and warns", async (line, expected, warning) => {
    const { given, options } = await settingsOf(line);
    expect(options).toMatchObject(expected);
    expect(options.auth?.bcryptCost).toBeUndefined();
    expect(given.warnings).toEqual([expect.stringContaining(warning)]);
  });

  it.each([
    ["INFO", 3],
    ["Warning", 2],
    ["dpanic", 1],
  ])("accepts the log level %s", async (name, count) => {
    const lines: string[] = [];
    const log = new EtcdLog((await settingsOf(`--log-level=${name}`)).given, {
      out: () => {},
      error: (line) => lines.push(line),
    });
    for (const level of ["debug", "info", "warn", "fatal"] as const) log.write(level, "text");
    expect(lines).toHaveLength(count);
  });

  it("treats etcd's default --initial-cluster as unset", async () => {
    const { given, peer } = await settingsOf("--initial-cluster=default=http://localhost:2380 --listen-peer-urls=http://a:1");
    expect(initialCluster(given, "a", peer).members).toEqual([{ name: "a", address: "a:1" }]);
  });

  it.each([
    ["--listen-client-url=x", 2, "flag provided but not defined: -listen-client-url; did you mean --listen-client-urls?"],
    ["--name", 2, "flag needs an argument: -name"],
    ["--snapshot-count=1k", 2, '--snapshot-count is "1k": it must be an integer'],
    ["--watch-progress-notify-interval=5", 2, "it must be a duration"],
    ["--auto-tls=yes", 2, "it must be true or false"],
    ["--client-cert-auth true", 1, '"true" is not a valid flag: write --client-cert-auth=true'],
    ["grpc-proxy start", 1, "etcd grpc-proxy is not part of Quorate"],
    ["--discovery-srv=example.com", 1, "--discovery-srv is not supported"],
    ["--peer-client-cert-file=c", 1, "--peer-client-cert-file is not supported"],
    ["--initial-cluster-state=old", 1, "it must be new or existing"],
    ["--listen-client-urls=http://127.0.0.1:1", 1, "--advertise-client-urls is required"],
    ["--listen-metrics-urls=127.0.0.1:1", 1, "write each URL with a port and no path"],
    ["--listen-metrics-urls=http://localhost:2379", 1, "give them different ports"],
    ["--heartbeat-interval=500", 1, "at least 5 times --heartbeat-interval"],
    ["--max-request-bytes=-1", 1, "--max-request-bytes is -1: it must be at least 1"],
    ["--auth-token=jwt,sign-method=RS256,key", 1, "write it as simple, or as jwt"],
    ["--cipher-suites=TLS_RSA_WITH_ROT13", 1, 'unknown suite "TLS_RSA_WITH_ROT13"'],
    ["--tls-min-version=TLS1.1", 1, "it must be TLS1.2 or TLS1.3"],
    ["--enable-grpc-gateway=false --host-whitelist=a", 1, "enforced only together with"],
    [TLS, 1, "set --cert-file and --key-file, or --auto-tls"],
    [`${TLS} --auto-tls --client-cert-auth`, 1, "--client-cert-auth needs --trusted-ca-file"],
    [`${TLS} --auto-tls --client-crl-file=list`, 1, "--client-crl-file needs --trusted-ca-file"],
    [`${TLS} --auto-tls --trusted-ca-file=ca --client-crl-file=${import.meta.filename}`, 1, "revocation list"],
    [`${PEER_TLS} --peer-cert-file=c --peer-key-file=k`, 1, "--peer-trusted-ca-file"],
    [`${PEER_TLS} --peer-auto-tls --peer-client-cert-auth`, 1, "--peer-auto-tls does not authenticate peers"],
    ["--initial-advertise-peer-urls=https://127.0.0.1:2", 1, "use the same scheme"],
  ])("rejects %s", async (line, exitCode, text) => {
    await expect(settingsOf(line)).rejects.toMatchObject({ exitCode, message: expect.stringContaining(text) });
  });

  it("prints etcd's version first", async () => {
    const out: string[] = [];
    expect(await run(["etcd", "--version"], NO_ACTIONS, { out: (text) => out.push(text), error: () => {} })).toBe(0);
    expect(out.join("")).toMatch(/^etcd Version: \d+\.\d+\.\d+\n/);
  });

  it("lists each flag once", () => {
    expect(new Set(FLAGS.map(({ name }) => name)).size).toBe(FLAGS.length);
  });

  const { stdout, stderr, error } = spawnSync(process.env["BESIDE_ETCD"] ?? "etcd", ["--help"], { encoding: "utf8" });
  it.skipIf(error !== undefined)("knows every flag of the installed etcd", () => {
    const names = Array.from((stdout + stderr).matchAll(/^ {2}--([a-z\d-]+)/gm), ([, name = ""]) => name);
    expect(names.length).toBeGreaterThan(50);
    expect(names.filter((name) => flagNamed(name) === undefined)).toEqual([]);
  });
});

describe("members", () => {
  async function clusterOf(line: string) {
    const { given, name, peer } = await settingsOf(line);
    return initialCluster(given, name, peer);
  }

  it("accepts wildcard hosts, escaped names and several URLs for a member", async () => {
    const { own, members } = await clusterOf("--name=a,b --initial-cluster=a%2Cb=http://0.0.0.0:1,c=http://c:2,c=http://c:3");
    expect(members).toEqual([own, { name: "c", address: "c:2" }]);
    expect(own).toEqual({ name: "a,b", address: "localhost:1" });
  });

  it("rejects an initial cluster that contradicts the other flags", async () => {
    await expect(clusterOf("--initial-cluster=a=http://a:1")).rejects.toThrow(
      'it must list this member, whose name is "default"',
    );
    await expect(clusterOf("--initial-cluster=default=http://a:1 --initial-advertise-peer-urls=http://a:2")).rejects.toThrow(
      "make them equal",
    );
  });

  it("shortens long names to distinct ones, without splitting a character", () => {
    const [one = "", other] = ["1", "2"].map((end) => shortened("é".repeat(100) + end));
    expect(one).toMatch(/^é{23}~[\da-f]{16}$/);
    expect(one).not.toBe(other);
  });
});

describe("the environment", () => {
  it("sets flags, and skips empty and unknown variables", async () => {
    const environment = { ETCD_DATA_DIR: "d", ETCD_NAME: "", ETCD_VERSION: "3", ETCD_DATADIR: "secret", ETCDCTL_API: "3" };
    const { name, options, given } = await settingsOf("--name=a", environment);
    expect([name, options.directory]).toEqual(["a", "d"]);
    expect(given.warnings).toEqual(["unrecognized environment variable ETCD_DATADIR; did you mean ETCD_DATA_DIR?"]);
  });

  it("rejects a variable that a flag shadows, and names the variable in errors", async () => {
    await expect(settingsOf("--name=a", { ETCD_NAME: "a" })).rejects.toThrow("ETCD_NAME is shadowed by --name");
    await expect(settingsOf("", { ETCD_ELECTION_TIMEOUT: "99999" })).rejects.toThrow("ETCD_ELECTION_TIMEOUT is 99999");
  });
});

describe("the config file", () => {
  const YAML = `# A member
name: 007 # not a number
data-dir:
listen-client-urls: https://127.0.0.1:1, http://127.0.0.1:1
watch-progress-notify-interval: 5000000000
quota-backend-bytes: 1e+06
discovery: ''
proxy: 'off'
log-outputs: [stderr]
client-transport-security: &tls
  cert-file: c
  key-file: k
  trusted-ca-file: ca
  client-cert-auth: yes
  auto-tls: false
listen-peer-urls: https://127.0.0.1:2
peer-transport-security:
  <<: *tls
  allowed-cn:
    - a
`;
  it.each([
    ["plain", YAML],
    ["with a BOM and CRLF", `\uFEFF${YAML.replaceAll("\n", "\r\n")}`],
    ["with a final ---", `${YAML}---\n`],
    ["with keys in another case", YAML.replaceAll(/^ *[a-z-]+:/gm, (key) => key.toUpperCase())],
    ["in UTF-16", Buffer.from(`\uFEFF${YAML}`, "utf16le")],
  ])("is read %s", async (_, content) => {
    const { options } = await settingsOf(configFile(content));
    const files = { certFile: "c", keyFile: "k", trustedCaFile: "ca" };
    expect(options).toMatchObject({
      directory: "007.etcd",
      watchProgressNotifyIntervalMs: 5000,
      quotaBytes: 1_000_000,
      clientTls: files,
      peerTls: { ...files, policy: { judge: expect.any(Function), keepsConnections: true } },
      auth: { certificateUsers: true },
    });
    expect(options.clientListeners).toMatchObject([{ accepts: { tls: true, plaintext: true } }]);
  });

  it.each(["1500.0", "1500.", "1.5e3", "1_500.0", "0x5dc"])("takes the number %s", async (number) => {
    const { options } = await settingsOf(configFile(`election-timeout: ${number}\nwatch-progress-notify-interval: 5.0e+9`));
    expect(options).toMatchObject({ electionTimeoutMs: 1500, watchProgressNotifyIntervalMs: 5000 });
  });

  it.each(["name: a\nName: b", "Name: b\nname: a", "name: a\n---\nname: b"])(
    "names the member a, as etcd does: %j",
    async (content) => {
      expect((await settingsOf(configFile(content))).name).toBe("a");
    },
  );

  it("replaces the flags and variables, and says so", async () => {
    const { name, given } = await settingsOf(`--name=flag ${configFile('{ "name": "file", "nmae": 1 }')}`, {
      ETCD_NAME: "variable",
    });
    expect(name).toBe("file");
    expect(given.warnings).toEqual([
      expect.stringContaining("did you mean name?"),
      expect.stringMatching(/^--name, ETCD_NAME: ignored/),
    ]);
  });

  it.each([
    ["name: a\n  b: c", "line 1 is not valid YAML"],
    ["- name", "is not a mapping"],
    ["name: {a: b}", "must be a value or a list of values"],
    ["client-transport:\n  cert-file: c", "TLS options belong in client-transport-security"],
    ["client-transport-security:\n  client-auth: true", "client-transport-security.client-auth in"],
    ["client-transport-security:\n  allowed-cn: [a]", "is not supported"],
    ["election-timeout: 1500.5", "it must be an integer"],
    ["election-timeout: soon", "election-timeout in"],
  ])("rejects %j", async (content, text) => {
    await expect(settingsOf(configFile(content))).rejects.toThrow(text);
  });
});
