/** What happens on the peer port when a CA leaves the CA file. */
import { readFileSync, writeFileSync } from "node:fs";
import { type Certificate, CertificateFolder, GENEROUS_MS, replaceFile } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import type { PeerTlsOptions } from "../../src/index.js";
import { TlsCredentials } from "../../src/platform/tls/credentials.js";
import { Endpoint, helloOf, introduce } from "./tcp-world.js";

const folder = new CertificateFolder();
const [old, next] = [folder.authority("old"), folder.authority("next")];
const both = folder.join("both.crt", old.certFile, next.certFile);

afterAll(() => folder.remove());

const trustingBoth = (files: Certificate): Certificate => ({
  ...files,
  trustedCaFile: folder.join(`${files.certFile.split(/[\\/]/).at(-1)}.ca`, both),
});

async function endpoint(name: string, tls: PeerTlsOptions): Promise<Endpoint> {
  const made = new Endpoint(helloOf(name), { tls });
  onTestFinished(() => made.close());
  return await made.start();
}

test("a CA file applies only once two polls agree", async () => {
  const trustedCaFile = folder.join("polled.crt", both);
  const credentials = new TlsCredentials({ trustedCaFile });
  credentials.watch(() => undefined)();
  const trustedAfter = async (...files: readonly string[]): Promise<readonly string[]> => {
    folder.join("polled.crt", ...files);
    await credentials.reloadIfChanged();
    return credentials.authorities.map(({ subject }) => subject);
  };
  // The file is being rewritten, and is polled halfway.
  expect(await trustedAfter(old.certFile)).toEqual(["CN=old", "CN=next"]);
  expect(await trustedAfter(both)).toEqual(["CN=old", "CN=next"]);
  expect(await trustedAfter(next.certFile)).toEqual(["CN=old", "CN=next"]);
  expect(await trustedAfter(next.certFile)).toEqual(["CN=next"]);
});

test("connections of a withdrawn CA close in both directions, but no others, even if they have expired", async () => {
  const own = trustingBoth(next.issue("own"));
  const etcd = { ...trustingBoth(next.issue("etcd")), policy: { keepsConnections: true } };
  const former = trustingBoth(old.issue("former"));
  // Presenting a trusted certificate in addition must not help.
  writeFileSync(former.certFile, readFileSync(former.certFile, "utf8") + readFileSync(next.certFile, "utf8"));
  const between = next.below("between");
  const below = trustingBoth(between.issue("below"));
  const [a, b, c, d] = await Promise.all([
    endpoint("a", own),
    endpoint("b", former),
    endpoint("c", { ...below, certFile: folder.join("chain.crt", below.certFile, between.certFile) }),
    endpoint("d", etcd),
  ]);
  introduce(a, b, c, d);
  await Promise.all([a.connected("b", "c", "d"), b.connected("a", "d"), c.connected("a"), d.connected("b")]);
  vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 400 * 86_400_000 });
  onTestFinished(() => void vi.useRealTimers());
  const openings = vi.spyOn(c, "greet");
  for (const { trustedCaFile } of [own, etcd]) replaceFile(trustedCaFile, next.certFile);
  const closed = ({ closings }: Endpoint) => [...new Set(closings.map(({ link }) => link))].sort();
  await a.until("its links to b to close", () => closed(a).length === 2);
  await b.until("its links to a to close", () => closed(b).length === 2);
  expect([a, b, c, d].map(closed)).toEqual([["b bulk", "b main"], ["a bulk", "a main"], [], []]);
  expect(openings.mock.calls.filter(([{ name }]) => name === "a")).toEqual([]);
});

test("peers with new certificates reconnect without losing or reordering a message, even if only one withdraws the CA", async () => {
  const files = [trustingBoth(old.issue("a")), trustingBoth(old.issue("b"))] as const;
  const [a, b] = await Promise.all([endpoint("a", files[0]), endpoint("b", files[1])]);
  introduce(a, b);
  await Promise.all([a.connected("b"), b.connected("a")]);
  const greetings = vi.spyOn(a, "greet");
  let sent = 0;
  const timer = setInterval(() => {
    a.say("b", String(sent));
    b.say("a", String(sent));
    sent += 1;
  }, 1);
  onTestFinished(() => clearInterval(timer));
  for (const { certFile, keyFile } of files) {
    const reissued = next.issue("reissued");
    replaceFile(certFile, reissued.certFile);
    replaceFile(keyFile, reissued.keyFile);
  }
  replaceFile(files[0].trustedCaFile, next.certFile);
  // Two channels in each direction.
  await expect.poll(() => greetings.mock.calls.length, { timeout: GENEROUS_MS }).toBe(4);
  clearInterval(timer);
  for (const [to, from] of [[a, "b"] as const, [b, "a"] as const]) {
    await to.until("all messages", () => to.received_.length >= sent);
    expect(to.texts).toEqual(Array.from({ length: sent }, (_, index) => `${from}: ${index}`));
    expect([to.closings, to.warnings, to.openings.length]).toEqual([[], [], 2]);
  }
});
