/** Options from environment variables and config files. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Command, Option } from "commander";
import { afterAll, describe, expect, it } from "vitest";
import { run } from "../../src/cli/program.js";
import { type Environment, withoutOptions } from "../../src/cli/sources/environment.js";
import { OptionSources } from "../../src/cli/sources/option-sources.js";
import { checkServerOptions } from "../../src/server/index.js";
import { settingsOf } from "./etcd/settings-of.js";
import { NO_ACTIONS } from "./no-actions.js";

const folder = mkdtempSync(join(tmpdir(), "quorate-sources-"));
afterAll(() => rmSync(folder, { recursive: true }));

let files = 0;
function file(contents: string | Uint8Array): string {
  const path = join(folder, `file-${files++}`);
  writeFileSync(path, contents);
  return path;
}

async function quorate(words: readonly string[], environment: Environment = {}) {
  let settings: unknown;
  let text = "";
  const take = async (given: unknown): Promise<number> => {
    settings = given;
    return 0;
  };
  const write = (more: string): void => {
    text += more;
  };
  const clients = { status: take, kv: take, member: take, watch: take, hold: take, offline: take };
  const code = await run(
    words,
    { ...NO_ACTIONS, ...clients, serve: (given) => take(checkServerOptions(given) && given) },
    { out: write, error: write },
    environment,
  );
  return { code, settings, text };
}

const BASE = { QUORATE_NAME: "a", QUORATE_DATA: "d", QUORATE_CLUSTER: "a=127.0.0.1:2380" };
const SECRET = "0123456789abcdef".repeat(4);
const OTHER_SECRET = "fedcba9876543210".repeat(4);

describe("a config file in Windows-1252", () => {
  const { QUORATE_DATA: _data, ...withoutData } = BASE;
  const latin1 = (text: string): string => file(Buffer.from(text, "latin1"));
  const serve = (path: string) => quorate(["serve", "--config", path], withoutData);

  it("is refused, without quoting a value", async () => {
    const path = latin1(`data: d\nsecret: é${SECRET}`);
    const problem = "which is not valid UTF-8, or UTF-16 with a byte order mark: save it as UTF-8";
    expect(await serve(path)).toEqual({ code: 2, text: `quorate: --config is "${path}", ${problem}\n` });
    await expect(settingsOf(["--config-file", latin1("data-dir: données")])).rejects.toThrow(problem);
  });

  it("can be rewritten to reach a directory whose name has replacement characters", async () => {
    expect((await serve(file('data: "donn\\uFFFDes"'))).settings).toMatchObject({ directory: "donn\uFFFDes" });
  });
});

describe("serve", () => {
  it("prefers flags to variables, variables to the file, and the file to defaults", async () => {
    const config = file("priority: 1\nheartbeat-ms: 10\nelection-ms: 700\nclient-listen: 127.0.0.1:9\nleases: true\njoin: yes");
    const variables = { QUORATE_CONFIG: config, QUORATE_PRIORITY: "2", QUORATE_HEARTBEAT_MS: "20\r", QUORATE_LEASES: "false" };
    const { settings, text } = await quorate(["serve", "--priority", "3"], { ...BASE, ...variables, QUORATE_ELECTION_MS: "" });
    expect(text).toBe("");
    expect(settings).toMatchObject({ name: "a", priority: 3, heartbeatIntervalMs: 20, electionTimeoutMs: 700, join: true });
    expect(settings).toMatchObject({ listenClient: "127.0.0.1:9" });
    expect(settings).not.toHaveProperty("leases");
    expect(settings).not.toHaveProperty("secret");
  });

  const YAML = "# Node é\nname: é # comment\n\ndata: C:\\data\ncluster-token: 007\ncluster:\n  - é=h:1\n  - b=h:2\n";
  it.each([
    ["LF", YAML],
    ["a BOM and CRLF", `\uFEFF${YAML.replaceAll("\n", "\r\n")}`],
    ["CR", YAML.replaceAll("\n", "\r")],
    ["document markers", `---\n${YAML}---\n# The end.\n`],
    ["aliases", "name: &name é\ndata: C:\\data\ncluster-token: 007\npeer-listen: &own h:1\ncluster:\n  *name : *own\n  b: h:2"],
    ["UTF-16 in big-endian order", Buffer.from(`\uFEFF${YAML}`, "utf16le").swap16()],
    ["UTF-16", Buffer.from(`\uFEFF${YAML}`, "utf16le")],
    [
      "JSON",
      JSON.stringify({ name: "é", data: "C:\\data", "cluster-token": "007", cluster: { é: "h:1", b: "h:2" } }, null, "\t"),
    ],
  ])("reads a file with %s", async (_, contents) => {
    const cluster = [
      { name: "é", address: "h:1" },
      { name: "b", address: "h:2" },
    ];
    const { settings } = await quorate(["serve", "--config", file(contents)]);
    expect(settings).toMatchObject({ name: "é", directory: "C:\\data", clusterToken: "007", cluster });
  });

  it.each(["", "# Nothing yet.\n", "---\n"])("accepts the empty file %j", async (contents) => {
    expect(await quorate(["serve", "--config", file(contents)], BASE)).toMatchObject({ code: 0, text: "" });
  });

  it("says that the file is empty if a required option is missing", async () => {
    const empty = file("# Nothing yet.\n");
    expect(await quorate(["serve", "--config", empty], {})).toMatchObject({
      code: 2,
      text: expect.stringContaining(`not specified, and the --config file ${empty} sets no options`),
    });
    expect((await quorate(["serve", "--config", file("name: a")], {})).text).toContain("not specified; see");
  });

  it.each(["cluster-token: ~\npriority:\nleases: null", '{ "cluster-token": null, "priority": "", "leases": null }'])(
    "treats null and empty values as unset: %j",
    async (contents) => {
      expect(await quorate(["serve", "--config", file(contents)], BASE)).toEqual(await quorate(["serve"], BASE));
    },
  );

  it("reads a quoted null as text, and a value on the line after its key", async () => {
    const { settings } = await quorate(["serve", "--config", file('cluster-token: "null"\npriority:\n  3\n')], BASE);
    expect(settings).toMatchObject({ clusterToken: "null", priority: 3 });
  });

  it("reads the example in the reference", async () => {
    const page = readFileSync(new URL("../../../../docs/reference/command-line.md", import.meta.url), "utf8");
    const example = /```yaml\n(.*?)```/s.exec(page)?.[1] ?? "";
    const { settings } = await quorate(["serve", "--config", file(example), "--name", "a", "--secret-file", file(SECRET)]);
    expect(settings).toMatchObject({ directory: "/var/lib/quorate", electionTimeoutMs: 2000, cluster: { length: 3 } });
  });

  it.each([
    ["\nelection-sm: 5", 'line 2 has the unknown key "election-sm": did you mean election-ms?'],
    ["listenClient: h:1", "did you mean client-listen?"],
    ["data-dir: x", "did you mean data?"],
    ["colour: red", "the keys are the options in quorate serve --help"],
    ["config: other.yaml", 'unknown key "config"'],
    ["join: true\njoin: false", "line 2 repeats a key"],
    ["peer-listen: h:1\nlisten-peer: h:2", /peer-listen in .*line 1 and listen-peer in .*line 2 are both set/],
    ["bootstrap: true\nno-bootstrap: true", "are both set"],
    ["join: true\n---\njoin: false", "line 2 starts a second YAML document"],
    [`secret: *${SECRET}`, "line 1 is an alias without an anchor"],
    ["cluster-token: &a [*a]", "must be a single value"],
    ["join: maybe", 'line 1 is "maybe": it must be true or false'],
    ["election-ms: soon", /--election-ms is "soon".*\(--election-ms is set by election-ms in .*, line 1\)/],
    ["client-listen: [::1]:2379", "put quotes around"],
    ["priority: [[1]]", "must be a single value"],
    [`secret=${SECRET}`, "is not a YAML or JSON mapping"],
    [`{ secret=${SECRET} }`, 'unknown key "secret…"'],
    [`election-ms: 500\n  secret=${SECRET}`, "line 1 continues on the next line"],
    ["secret: null", "secret is empty"],
    [`secret: "${SECRET}`, "is not valid YAML"],
    [`secret: ${SECRET}\nsecret-file: x`, "are both set"],
    ["#".repeat(2 ** 20 + 1), "larger than 1 MiB"],
  ])("rejects an invalid file: %#", async (contents, words) => {
    const { code, text } = await quorate(["serve", "--config", file(contents)], BASE);
    expect(text).toMatch(words);
    expect(text).not.toContain("01234567");
    expect(code).toBe(2);
  });

  it("names the variable that holds an invalid value", async () => {
    expect((await quorate(["serve"], { ...BASE, QUORATE_PRIORITY: "high" })).text).toContain(
      "(--priority is set by QUORATE_PRIORITY)",
    );
    expect((await quorate(["serve"], { ...BASE, QUORATE_CONFIG: folder })).text).toMatch(/is a directory.*QUORATE_CONFIG/);
  });

  it("warns about a misspelled variable, but not about those of Kubernetes or other commands", async () => {
    const { code, text } = await quorate(["serve"], {
      ...BASE,
      QUORATE_PRIORTY: "2",
      QUORATE_PORT: "tcp://10.0.0.1:2379",
      QUORATE_PORT_2379_TCP_ADDR: "10.0.0.1",
      QUORATE_SERVICE_HOST: "10.0.0.1",
      QUORATE_CLIENT_SERVICE_PORT_GRPC: "2379",
      QUORATE_ENDPOINTS: "h:1",
      QUORATE_TOKEN: "7",
    });
    expect(text).toBe(
      "quorate: warning: QUORATE_PRIORTY is ignored, because it matches no option: did you mean QUORATE_PRIORITY?\n",
    );
    expect(code).toBe(0);
  });

  it("supports every kind of option that may be added", async () => {
    const parse = async (environment: Environment): Promise<object> => {
      const command = new Command()
        .option("--no-bootstrap")
        .option("--seeds <address...>")
        .option("--count <n>", "", Number)
        .option("--metrics-port <port>")
        .addOption(new Option("--mode <mode>").choices(["x", "y"]))
        .action(() => undefined);
      new OptionSources(environment, expect.unreachable).attachToServe(command);
      return (await command.parseAsync([], { from: "user" })).opts();
    };
    const variables = { QUORATE_SEEDS: "a, b", QUORATE_COUNT: "3", QUORATE_MODE: "y", QUORATE_METRICS_PORT: "tcp://10.0.0.1:80" };
    expect(await parse(variables)).toEqual({ bootstrap: true, seeds: ["a", "b"], count: 3, mode: "y" });
    expect(await parse({ QUORATE_BOOTSTRAP: "false" })).toEqual({ bootstrap: false });
    expect(await parse({ QUORATE_NO_BOOTSTRAP: "true" })).toEqual({ bootstrap: false });
    await expect(parse({ QUORATE_MODE: "z" })).rejects.toThrow('QUORATE_MODE is "z": Allowed choices are x, y');
  });

  it("ignores the environment variables when quorate dev starts it", () => {
    expect(withoutOptions({ ...BASE, PATH: "/bin" })).toEqual({ PATH: "/bin" });
  });
});

describe("the secret", () => {
  it("comes from a variable, or from a file that overrides the variable", async () => {
    const environment = { ...BASE, QUORATE_SECRET: SECRET };
    expect((await quorate(["serve"], environment)).settings).toMatchObject({ secret: SECRET });
    const path = file(`\uFEFF# This comment is long enough to be mistaken for a secret.\r\n${OTHER_SECRET}\r\n`);
    const { settings } = await quorate(["serve", "--secret-file", path], environment);
    expect(settings).toMatchObject({ secret: `\n${OTHER_SECRET}\n` });
    const overridden = await quorate(["serve", "--config", file("secret-file: missing")], environment);
    expect(overridden.settings).toMatchObject({ secret: SECRET });
  });

  it.each([
    [["--secret", SECRET], {}, "use --secret-file or QUORATE_SECRET"],
    [[`--secret=${SECRET}`], {}, "use --secret-file or QUORATE_SECRET"],
    [[], { QUORATE_SECRET: "" }, /secret is empty.*QUORATE_SECRET/],
    [[], { QUORATE_SECRET: "01234567" }, "openssl rand -hex 32"],
    [[], { QUORATE_SECRET_FILE: "" }, "does not exist"],
    [[], { QUORATE_SECRET: SECRET, QUORATE_SECRET_FILE: "x" }, "QUORATE_SECRET and QUORATE_SECRET_FILE are both set"],
    [["--secret-file", file(Buffer.alloc(64, 0x80))], {}, "is not valid UTF-8"],
    [["--secret-file", file(Buffer.from(SECRET, "utf16le"))], {}, "is not a text file"],
    [["--secret-file", file(Buffer.from(`${SECRET}é`, "latin1"))], {}, "save it as UTF-8"],
    [["--secret-file", file(`// the peer secret of this environment\n${SECRET}\n`)], {}, "contains a comment"],
    [["--secret-file", file(`${SECRET} # since May\n`)], {}, "contains a comment"],
    [["--peer-cert-file", "a.crt"], { QUORATE_SECRET: SECRET }, "secret and --peer-cert-file are both set"],
  ])("is rejected without being shown: %#", async (words, variables, message) => {
    const { code, text } = await quorate(["serve", ...words], { ...BASE, ...variables });
    expect(text).toMatch(message);
    expect(text).not.toContain("01234567");
    expect(code).toBe(2);
  });
});

describe("QUORATE_ENDPOINTS", () => {
  const environment = { QUORATE_ENDPOINTS: "h:1,h:2" };

  it.each(["status", "get k", "alarm list", "watch k", "member list", "lock name true", "backup out"])(
    "is read by %s",
    async (line) => {
      const words = line.split(" ");
      expect((await quorate(words, environment)).settings).toMatchObject({ endpoints: ["h:1", "h:2"] });
      expect((await quorate([...words, "--endpoints", "h:3"], environment)).settings).toMatchObject({ endpoints: ["h:3"] });
    },
  );

  it("counts as unset if it is empty, and is named if it is invalid", async () => {
    expect((await quorate(["status"], { QUORATE_ENDPOINTS: "" })).settings).toMatchObject({ endpoints: ["127.0.0.1:2379"] });
    expect((await quorate(["status"], { QUORATE_ENDPOINTS: "h:0" })).text).toContain("is set by QUORATE_ENDPOINTS");
  });

  it("does not override or reinterpret the source of a backup", async () => {
    const { settings } = await quorate(["backup", "data", "out"], environment);
    expect(settings).toEqual({ kind: "backup", source: "data", file: "out" });
    expect((await quorate(["backup", "h:3"], environment)).text).toContain("the file argument is missing");
    expect((await quorate(["backup", "data", "out", "--endpoints", "h:3"])).text).toContain("are both given");
  });
});

describe("security options of serve", () => {
  const PUBLIC_PEER = { QUORATE_CLUSTER: "a=192.0.2.1:2380" };

  it.each<[string, Environment]>([
    ["QUORATE_TRUSTED_CA_FILE", { QUORATE_CERT_FILE: "a.crt", QUORATE_KEY_FILE: "a.key" }],
    ["QUORATE_CLIENT_CERT_AUTH", { QUORATE_CERT_FILE: "a.crt", QUORATE_KEY_FILE: "a.key" }],
    ["QUORATE_CERT_FILE", { QUORATE_CLIENT_LISTEN: "192.0.2.1:2379" }],
    ["QUORATE_PEER_CERT_FILE", { ...PUBLIC_PEER, QUORATE_INSECURE_PEERS: "true" }],
    ["QUORATE_PEER_CERT_FILE", { QUORATE_LISTEN_PEER: "0.0.0.0:2380" }],
    ["QUORATE_PEER_TRUSTED_CA_FILE", { QUORATE_SECRET: SECRET }],
  ])("refuses an empty %s with %j", async (variable, others) => {
    const text = `quorate: ${variable} is empty, which would weaken security: set it, or remove it\n`;
    expect(await quorate(["serve"], { ...BASE, ...others, [variable]: " " })).toEqual({ code: 2, text });
  });

  it("refuses a config key without a value", async () => {
    const path = file("cert-file: a.crt\nkey-file: a.key\ntrusted-ca-file:");
    const { code, text } = await quorate(["serve", "--config", path], BASE);
    expect([code, text]).toEqual([2, expect.stringContaining(`trusted-ca-file in ${path}, line 3 is empty`)]);
  });

  it.each<Environment>([
    { QUORATE_CERT_FILE: "", QUORATE_KEY_FILE: "", QUORATE_PEER_CERT_FILE: "" },
    { ...PUBLIC_PEER, QUORATE_SECRET: SECRET, QUORATE_CERT_FILE: "" },
    { ...PUBLIC_PEER, QUORATE_PEER_LISTEN: "localhost:2380", QUORATE_PEER_CERT_FILE: "" },
    { QUORATE_SECRET_PORT: "tcp://192.0.2.1:80", QUORATE_SECRET_SERVICE_HOST: "192.0.2.1" },
  ])("accepts %j without a warning", async (variables) => {
    expect(await quorate(["serve"], { ...BASE, ...variables })).toMatchObject({ code: 0, text: "" });
  });

  it.each(["SECRTE", "SHARED_SECRET", "TRUSTED_CA", "TRUSTED_CA_PATH", "TLS_CERT_FILE", "PEER_CA_FILE", "PEER_CERTFILE"])(
    "refuses the near miss QUORATE_%s",
    async (name) => {
      const { code, text } = await quorate(["serve"], { ...BASE, [`QUORATE_${name}`]: SECRET });
      expect([code, text.includes(SECRET), text]).toEqual([2, false, expect.stringContaining("resembles a security option")]);
    },
  );

  it.each(["SERVER", "SOCKET", "LOG_FILE", "PID_FILE"])("only warns about the unrelated QUORATE_%s", async (name) => {
    const { code, text } = await quorate(["serve"], { ...BASE, [`QUORATE_${name}`]: "x" });
    expect([code, text]).toEqual([0, expect.stringContaining("is ignored")]);
  });

  it("only warns about a near miss of an option that is set", async () => {
    const { code, text } = await quorate(["serve"], { ...BASE, QUORATE_SECRET: SECRET, QUORATE_OLD_SECRET: OTHER_SECRET });
    expect([code, text]).toEqual([0, expect.stringContaining("is ignored")]);
  });
});

it("client commands refuse TLS options with an http:// endpoint", async () => {
  const { code, text } = await quorate(["get", "k", "--cacert", "ca.crt"], { QUORATE_ENDPOINTS: "http://127.0.0.1:1" });
  expect([code, text]).toEqual([2, expect.stringContaining("although TLS options are set")]);
});
