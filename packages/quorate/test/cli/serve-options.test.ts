/** Flags of `quorate serve` that take URLs, durations and limits. */
import { expect, test } from "vitest";
import { type ServeArgs, serveSettings } from "../../src/cli/serve-options.js";

const settings = (more: Partial<ServeArgs>) =>
  serveSettings({ name: "a", cluster: "a=h:1", data: "data", clientListen: "127.0.0.1:2379", ...more });
const TLS = { peerCertFile: "a.crt", peerKeyFile: "a.key", peerTrustedCaFile: "ca.crt" };

test("peer URLs are reduced to host:port", () => {
  const urls = {
    cluster: "a=https://h:1, b=https://[::1]:2/,c=h:3",
    peerAddress: "https://h:4",
    peerListen: "https://0.0.0.0:5",
  };
  expect(settings({ ...TLS, ...urls })).toMatchObject({
    cluster: [{ address: "h:1" }, { address: "[::1]:2" }, { address: "h:3" }],
    peerAddress: "h:4",
    listenPeer: "0.0.0.0:5",
  });
  expect(settings({ cluster: "a=http://h:1" }).cluster).toEqual([{ name: "a", address: "h:1" }]);
  expect(settings({ ...TLS, tlsOptional: true, cluster: "a=http://h:1,b=https://h:2" }).cluster).toHaveLength(2);
});

test("a scheme that contradicts the TLS flags is an error", () => {
  expect(() => settings({ cluster: "a=https://h:1" })).toThrow(/^--cluster: "https:\/\/h:1" asks for TLS.* set --peer-cert-file/);
  expect(() => settings({ peerListen: "https://h:1" })).toThrow('--peer-listen: "https://h:1" asks for TLS');
  expect(() => settings({ ...TLS, peerAddress: "http://h:1" })).toThrow(/^--peer-address: .* write https:\/\/h:1$/);
});

test.each([
  ["5s", 5000],
  ["1m30s", 90_000],
  [".5s", 500],
  ["+1.5h", 5_400_000],
  ["250000us", 250],
  ["0", undefined],
  ["0s", undefined],
])("--watch-progress-notify-interval %s", (watchProgressNotifyInterval, ms) => {
  expect(settings({ watchProgressNotifyInterval }).watchProgressNotifyIntervalMs).toBe(ms);
});

test.each(["", "5", "-5s", "5 s", "1d", "99ms", "501h"])("--watch-progress-notify-interval %j is an error", (text) => {
  expect(() => settings({ watchProgressNotifyInterval: text })).toThrow(`is "${text}": it must be a duration from 100ms to 500h`);
});

test("--max-connections", () => {
  expect(settings({ maxConnections: "20000" }).maxConnections).toBe(20_000);
  expect(() => settings({ maxConnections: "many" })).toThrow('--max-connections is "many"');
});
