/** The quick suite's end-to-end check of fault tolerance: three processes with real disks and sockets, a partition and crashes. */
import { freePorts, Processes, present, until } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { type Answer, Cluster, type MemberOptions, NAMES } from "./members.js";
import { PartitionProxy } from "./partition-proxy.js";

test("acknowledged writes survive a partition, a leader crash and a crash of the whole cluster", async () => {
  const processes = new Processes();
  const proxy = new PartitionProxy();
  onTestFinished(async () => {
    await processes.endAll();
    await proxy.close();
  });
  const cluster = await Cluster.make(processes, NAMES, { options: { segmentBytes: 1024 * 1024 } });
  const listenPorts = await freePorts(NAMES.length);
  const portOf = (ports: readonly number[], name: string): number => present(ports[cluster.names.indexOf(name)], "port");
  const behindProxy = (name: string): MemberOptions => ({ options: { listenAddress: `127.0.0.1:${portOf(listenPorts, name)}` } });
  for (const name of NAMES) await proxy.forward(name, portOf(cluster.ports, name), portOf(listenPorts, name));

  // Each attempt adds its own bit to the counter, so the final value shows exactly which attempts were applied.
  let attempts = 0;
  let acknowledged = 0n;
  let uncertain = 0n;
  const nextBit = (): number => 2 ** attempts++;
  /** Retries, because a busy machine can cause an election at any time. */
  async function write(names: readonly string[]): Promise<void> {
    for (let answer: Answer | undefined; answer?.ok !== true;) {
      expect(attempts, JSON.stringify(answer)).toBeLessThan(50);
      const bit = nextBit();
      answer = await cluster.add((await cluster.leader(names)).name, bit);
      if (answer.ok) acknowledged |= BigInt(bit);
      else if (answer.outcome !== "not-executed") uncertain |= BigInt(bit);
    }
  }
  async function crash(name: string): Promise<void> {
    cluster.member(name).kill("SIGKILL");
    await cluster.member(name).ended;
  }
  const without = (name: string): string[] => NAMES.filter((each) => each !== name);

  await cluster.startAll(behindProxy);
  await write(NAMES);

  // The majority elects a new leader. The old leader steps down, and the write it received while isolated is never applied.
  const isolated = await cluster.leader();
  proxy.isolate(isolated.name);
  cluster.member(isolated.name).send(`add ${nextBit()}`);
  await write(without(isolated.name));
  expect((await cluster.leader(without(isolated.name))).term).toBeGreaterThan(isolated.term);
  await until(
    async () => (await cluster.status(isolated.name)).role !== "leader",
    () => "the isolated leader to step down",
  );
  // The crash keeps the old leader from forwarding the write after the partition heals. It restarts with a conflicting log.
  await crash(isolated.name);
  proxy.heal();
  await cluster.restart(isolated.name, behindProxy(isolated.name));
  await write(NAMES);

  const crashed = await cluster.leader();
  await crash(crashed.name);
  await write(without(crashed.name));

  await Promise.all(without(crashed.name).map(crash));
  await cluster.startAll(behindProxy);
  await write(NAMES);
  for (const name of NAMES) expect(BigInt(await cluster.value(name)) & ~uncertain, name).toBe(acknowledged);
});
