/** The flags of `quorate serve`, and their translation into the server's options. */
import { describe, expect, test } from "vitest";
import { FLAGS } from "../../src/cli/parsing/flags.js";
import { run } from "../../src/cli/program.js";
import type { ServeSettings } from "../../src/cli/serve/options.js";
import { NO_ACTIONS } from "./no-actions.js";

const BASE = { QUORATE_NAME: "a", QUORATE_CLUSTER: "a=h:1", QUORATE_DATA: "data" };
const TLS = "--peer-cert-file a.crt --peer-key-file a.key --peer-trusted-ca-file ca.crt";

/** A string is split at spaces. Returns the server's options, if the flags are valid, and whatever was printed. */
async function serve(flags: string | readonly string[], environment: Record<string, string> = {}) {
  const result: { settings?: ServeSettings; text: string } = { text: "" };
  const write = (text: string): void => {
    result.text += text;
  };
  const take = async (settings: ServeSettings): Promise<number> => {
    result.settings = settings;
    return 0;
  };
  const args = typeof flags === "string" ? (flags.match(/\S+/g) ?? []) : flags;
  await run(["serve", ...args], { ...NO_ACTIONS, serve: take }, { out: write, error: write }, { ...BASE, ...environment });
  return result;
}

test.each([
  [
    `${TLS} --cluster a=https://h:1,b=https://[::1]:2/,c=h:3 --peer-address https://h:4 --peer-listen https://0.0.0.0:5`,
    { cluster: [{ address: "h:1" }, { address: "[::1]:2" }, { address: "h:3" }], peerAddress: "h:4", listenPeer: "0.0.0.0:5" },
  ],
  ["--cluster a=http://h:1", { cluster: [{ name: "a", address: "h:1" }] }],
  [`${TLS} --tls-optional --cluster a=http://h:1,b=https://h:2`, { cluster: { length: 2 }, peerTls: { optional: true } }],
  ["--peer-auto-tls --cluster a=https://h:1", { peerAutoTls: true, cluster: [{ address: "h:1" }] }],
  ["--max-connections 20000", { maxConnections: 20_000 }],
  ["--max-txn-ops 256 --no-health-needs-leader", { maxTxnOps: 256, healthNeedsLeader: false }],
  ["--client-listen 0.0.0.0:1 --advertise-client-urls http://a:1,http://b:1", { advertiseClientUrls: { length: 2 } }],
  ["--disable-gateway", { gateway: false }],
  [
    "--gateway-origins https://a.example,* --gateway-hosts a,::1",
    { gateway: { allowedOrigins: ["https://a.example", "*"], allowedHosts: ["a", "::1"] } },
  ],
  ["--console", { console: true }],
  ["--console --console-hosts a.example,b", { console: { hosts: ["a.example", "b"] } }],
  ["--console-actions", { console: { actions: true } }],
  [
    "--token-ttl 1m --bcrypt-cost 4 --jwt-algorithm ES256 --jwt-public-key-file a.pub",
    { auth: { tokenTtlMs: 60_000, bcryptCost: 4, jwt: { algorithm: "ES256", publicKeyFile: "a.pub" } } },
  ],
])("%s", async (flags, settings) => {
  expect(await serve(flags)).toMatchObject({ settings, text: "" });
});

test.each([
  ["--cluster a=https://h:1", /^quorate: --cluster: "https:\/\/h:1" asks for TLS.* set --peer-cert-file/],
  ["--peer-listen https://h:1", '--peer-listen: "https://h:1" asks for TLS'],
  [`${TLS} --peer-address http://h:1`, /^quorate: --peer-address: .* write https:\/\/h:1\n/],
  ["--max-connections many", '--max-connections is "many": it must be a whole number from 1 to'],
  ["--snapshot-format bolt", '--snapshot-format is "bolt": it must be "quorate" or "etcd"'],
  ["--gateway-origins https://a.example/app", "--gateway-origins contains"],
  ["--gateway-hosts a:2379", "--gateway-hosts contains"],
  ["--disable-gateway --gateway-hosts a", "--disable-gateway and --gateway-hosts are both set"],
  ["--console-hosts a", "add --console"],
  ["--console --console-hosts a:80", "without a scheme or port"],
  ["--no-bootstrap", "--no-bootstrap applies only to discovery"],
  ["--token-ttl 500ms", '--token-ttl is "500ms": it must be a duration of at least 1s'],
  ["--jwt-algorithm ES256", "--jwt-algorithm is given without a key"],
  ["--jwt-private-key-file a.key", "without --jwt-algorithm"],
])("%s is an error", async (flags, message) => {
  expect(await serve(flags)).toEqual({ text: expect.stringMatching(message) });
});

test.each([
  ["5s", 5000],
  ["1m30s", 90_000],
  [".5s", 500],
  ["+1.5h", 5_400_000],
  ["250000us", 250],
  ["0", undefined],
  ["0s", undefined],
])("--watch-progress-notify-interval %s", async (text, ms) => {
  const { settings = expect.unreachable() } = await serve(["--watch-progress-notify-interval", text]);
  expect(settings.watchProgressNotifyIntervalMs).toBe(ms);
});

test.each(["", "5", "-5s", "5 s", "1d", "99ms", "501h"])("--watch-progress-notify-interval %j is an error", async (given) => {
  const { text } = await serve([`--watch-progress-notify-interval=${given}`]);
  expect(text).toContain(`is "${given}": it must be a duration from 100ms to 500h`);
});

describe("an option's own name as a flag", () => {
  const aliased = FLAGS.filter(({ alias }) => alias !== null);
  const examples: Record<string, string> = { directory: "d", listenClient: "h:1", listenPeer: "h:2", heartbeatIntervalMs: "50" };

  test.each(aliased)("--$alias means --$name, also as a variable", async ({ option, name, alias, row }) => {
    const value = row.placeholder === undefined ? [] : [examples[option] ?? "70000"];
    const { settings } = await serve([`--${name}`, ...value]);
    expect(settings).toHaveProperty(option);
    expect(await serve([`--${alias}`, ...value])).toEqual({ settings, text: "" });
    const variable = `QUORATE_${alias?.toUpperCase().replaceAll("-", "_")}`;
    const others = option === "directory" ? { QUORATE_DATA: "" } : {};
    expect(await serve([], { ...others, [variable]: value[0] ?? "true" })).toEqual({ settings, text: "" });
  });

  test("an error uses the spelling that the user chose, and says where it is set", async () => {
    expect((await serve("--election-timeout-ms soon")).text).toMatch(/^quorate: --election-timeout-ms is "soon"/);
    expect((await serve("", { QUORATE_ELECTION_TIMEOUT_MS: "soon" })).text).toMatch(
      /^quorate: --election-timeout-ms is "soon".*\(--election-timeout-ms is set by QUORATE_ELECTION_TIMEOUT_MS\)/,
    );
  });

  test("a flag overrides the variable of the other spelling", async () => {
    expect((await serve("--election-ms 500", { QUORATE_ELECTION_TIMEOUT_MS: "900" })).settings?.electionTimeoutMs).toBe(500);
  });

  test("both flags are an error", async () => {
    expect(await serve("--peer-listen h:1 --listen-peer h:2")).toEqual({
      text: "quorate: --peer-listen and --listen-peer are two names for one option: remove one of them\n",
    });
  });

  test("both variables are an error, unless they agree", async () => {
    expect(await serve("", { QUORATE_DIRECTORY: "other" })).toEqual({
      text: "quorate: QUORATE_DATA and QUORATE_DIRECTORY are both set: remove one of them\n",
    });
    expect(await serve("", { QUORATE_DIRECTORY: "data" })).toMatchObject({ settings: { directory: "data" }, text: "" });
  });
});
