/**
 * Enables peer TLS on a cluster under load. Three real servers are restarted one at a time, first with TLS optional and then with
 * TLS required. No acknowledged write may be lost, and the whole history must be linearizable.
 */

import { CertificateFolder, Processes, until } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";
import { History } from "./history.js";
import { judge } from "./judge.js";
import { Servers } from "./servers.js";
import { Workload } from "./workload.js";

const WRITES_BETWEEN = 100;

const processes = new Processes();
const folder = new CertificateFolder();
afterEach(async () => {
  await processes.endAll();
  folder.remove();
});

test("a cluster moves from plaintext to required TLS, one server at a time", { timeout: 600_000 }, async () => {
  const { certFile, keyFile, trustedCaFile } = folder.authority("members").issue("member");
  const certificates = ["--peer-cert-file", certFile, "--peer-key-file", keyFile, "--peer-trusted-ca-file", trustedCaFile];
  const servers = await Servers.make(processes);
  servers.startAll();
  await servers.waitForLeader();
  const history = new History();
  const workload = new Workload({ endpoints: servers.endpoints, clients: 4, keys: 5, history, random: Math.random });
  workload.start();
  let acknowledged = 0;
  const enough = async (): Promise<void> => {
    await until(
      () => {
        servers.checkAlive();
        return history.acknowledged - acknowledged >= WRITES_BETWEEN;
      },
      () => `${WRITES_BETWEEN} acknowledged writes, there are ${history.acknowledged - acknowledged}`,
      120_000,
    );
    acknowledged = history.acknowledged;
  };
  for (const words of [[...certificates, "--tls-optional"], certificates]) {
    servers.words = words;
    for (const name of servers.names) {
      await enough();
      workload.nextRound();
      expect(await servers.stop(name)).toBe(0);
      servers.start(name);
      await until(
        () => servers.report(name)?.leader != null,
        () => `${name} to know a leader`,
        60_000,
      );
    }
    await enough();
  }
  await workload.stop();
  expect((await judge(history, servers)).slice(0, 20)).toEqual([]);
});
