/** Removing a CA from a running server's file closes that CA's connections, and fails no call of a client that was reissued. */
import { readFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { Agent, get } from "node:https";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { type Certificate, CertificateFolder, freePorts, GENEROUS_MS, replaceFile } from "@quorate/test-support";
import { connect } from "quorate";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { openServer } from "../../src/server/index.js";
import { openSingle } from "./single.js";

const folder = new CertificateFolder();
const [old, next] = [folder.authority("old"), folder.authority("next")];
const both = folder.join("both.crt", old.certFile, next.certFile);
const SOON = { timeout: GENEROUS_MS };

afterAll(() => folder.remove());

const presenting = ({ certFile, keyFile }: Certificate) => ({
  ca: readFileSync(both),
  cert: readFileSync(certFile),
  key: readFileSync(keyFile),
});

test("every kind of connection from a withdrawn CA closes, and the others stay open", async () => {
  const trustedCaFile = folder.join("changing.crt", both);
  const { port, close } = await openSingle(true, { clientTls: { ...next.issue("server"), trustedCaFile } }, { warn() {} });
  onTestFinished(close);
  const [former, current] = [presenting(old.issue("former")), presenting(next.issue("current"))];
  const url = `https://127.0.0.1:${port}`;
  const sessionOf = async (files: typeof former) => {
    const session = connectHttp2(url, files).on("error", () => undefined);
    onTestFinished(() => session.destroy());
    // An open stream keeps a connection from closing after a GOAWAY.
    const headers = { ":method": "POST", ":path": "/etcdserverpb.Watch/Watch", "content-type": "application/grpc" };
    session.request(headers).on("error", () => undefined);
    await new Promise((resolve) => session.once("remoteSettings", resolve));
    return session;
  };
  const [watching, innocent] = [await sessionOf(former), await sessionOf(current)];
  const silent = connectTls({ host: "127.0.0.1", port, ...former }).on("error", () => undefined);
  const agent = new Agent({ keepAlive: true, ...former });
  onTestFinished(() => agent.destroy());
  const connectionHeader = () =>
    new Promise((resolve, reject) => {
      get(`${url}/livez`, { agent }, (response) => response.resume().on("end", () => resolve(response.headers.connection))).on(
        "error",
        reject,
      );
    });
  expect(await connectionHeader()).toBe("keep-alive");

  replaceFile(trustedCaFile, next.certFile);
  expect(await new Promise((resolve) => watching.once("goaway", resolve))).toBe(0);
  await expect.poll(connectionHeader, SOON).toBe("close");
  silent.resume();
  await expect.poll(() => watching.destroyed && silent.destroyed, SOON).toBe(true);
  expect(innocent.closed || innocent.destroyed).toBe(false);
});

test("the guide's rotation fails no call, loses no event or lock, and disconnects no peer", async () => {
  const ports = await freePorts(6);
  const names = ["a", "b", "c"];
  const cluster = names.map((name, index) => ({ name, address: `127.0.0.1:${ports[index]}` }));
  const endpoints = names.map((_, index) => `127.0.0.1:${ports[3 + index]}`);
  const filesOf = (name: string) => ({ ...old.issue(name), trustedCaFile: folder.join(`${name}-ca.crt`, both) });
  const members = names.map((name) => ({ name, clientTls: filesOf(name), peerTls: filesOf(`${name}-peer`) }));
  const tls = filesOf("client");
  const servers = await Promise.all(
    members.map((member, index) =>
      openServer({
        ...member,
        cluster,
        directory: join(folder.path, member.name),
        listenClient: endpoints[index] ?? "",
        electionTimeoutMs: 3000,
      }),
    ),
  );
  for (const server of servers) onTestFinished(() => server.close());
  await Promise.all(servers.map(({ ready }) => ready));
  // With one endpoint each, two of the clients write through a follower.
  const stores = endpoints.map((endpoint) => connect({ endpoints: endpoint, tls }));
  for (const each of stores) onTestFinished(() => each.close());
  const [store] = stores;
  if (store === undefined) throw new Error("there is no client");
  await Promise.all(stores.map((each) => each.put("ready", "")));
  const disconnects: unknown[] = [];
  for (const { node } of servers)
    void (async () => {
      for await (const event of node.events()) if (event.type === "peerDisconnected") disconnects.push(event);
    })();

  let [isRotating, written, seen] = [true, 0, 0];
  const changes = store.watch("k");
  const watching = (async () => {
    for await (const _ of changes) seen += 1;
  })();
  await store.get("k");
  const writing = Promise.all(
    stores.map(async (each) => {
      for (; isRotating; written += 1) await each.put("k", "v", { timeoutMs: GENEROUS_MS });
    }),
  );
  const issuerAt = (address: string) =>
    new Promise((resolve, reject) => {
      const socket = connectTls({ host: "127.0.0.1", port: Number(address.split(":")[1]), ...presenting(tls) }, () => {
        resolve(socket.getPeerCertificate().issuer.CN);
        socket.end();
      }).on("error", reject);
    });
  const outdated = presenting(old.issue("outdated"));
  await store.lock("held", async ({ signal }) => {
    for (const files of [tls, ...members.flatMap(({ clientTls, peerTls }) => [clientTls, peerTls])]) {
      const { certFile, keyFile } = next.issue("reissued");
      replaceFile(files.certFile, certFile);
      replaceFile(files.keyFile, keyFile);
    }
    for (const address of [...endpoints, ...cluster.map((member) => member.address)])
      await expect.poll(() => issuerAt(address), SOON).toBe("next");
    // One member at a time, so that the others still trust the old CA. This connection lasts until the grace period ends.
    for (const [index, { clientTls, peerTls }] of members.entries()) {
      const session = connectHttp2(`https://${endpoints[index]}`, outdated).on("error", () => undefined);
      const headers = { ":method": "POST", ":path": "/etcdserverpb.Watch/Watch", "content-type": "application/grpc" };
      if (index === 0) session.request(headers).on("error", () => undefined);
      await new Promise((resolve) => session.once("remoteSettings", resolve));
      for (const { trustedCaFile } of [peerTls, clientTls]) replaceFile(trustedCaFile, next.certFile);
      await new Promise((resolve) => session.once("close", resolve));
    }
    expect(signal.aborted).toBe(false);
  });
  isRotating = false;
  await writing;
  await expect.poll(() => seen, SOON).toBe(written);
  await changes.return?.(undefined);
  await watching;
  expect(disconnects).toEqual([]);
});
