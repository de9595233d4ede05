/** A key-value service under message loss and crashes, tested with only the public API. */
import { defineMachine, type ProposeOptions, RaftError, type RaftNode } from "@quorate/raft";
import { checkHistory, keyValue, parseHistory } from "@quorate/raft/check";
import { createTestCluster } from "@quorate/raft/testing";
import { expect, test } from "vitest";

const service = defineMachine({
  version: 1,
  initial: new Map<string, string>(),
  commands: { append: (state, key: string, text: string) => void state.set(key, (state.get(key) ?? "") + text) },
});

async function retrying<T>(call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof RaftError) || (error.retry === "never" && error.code !== "closed")) throw error;
    }
  }
}

function clientWith(node: RaftNode<ReturnType<typeof service>>, options: ProposeOptions) {
  return service.client({ ...node, propose: (command) => node.propose(command, options) });
}

async function verdictOf(seed: number, usesSessions: boolean): Promise<string> {
  await using cluster = await createTestCluster(service, { seed, failOnError: true });
  cluster.setNetwork({ loss: 0.1, delayMs: [1, 10], reorder: 0.1 });
  const history: object[] = [];

  async function runClient(process: number): Promise<void> {
    let turn = process;
    const anyNode = () => cluster.node("abc".charAt(turn++ % 3));
    const record = (type: string, f: string, value?: unknown) => history.push({ process, type, f, key: "k", value });
    const opened = await retrying(() => anyNode().openSession({ expireAfterMs: 600_000, keepAlive: false }));
    for (let sequence = 1; sequence <= 12; sequence += 1) {
      const text = `${process}.${sequence} `;
      const options = { timeoutMs: 500, ...(usesSessions && { session: { id: opened.id, sequence, lowestWaiting: sequence } }) };
      record("invoke", "append", text);
      await retrying(() => clientWith(anyNode(), options).append("k", text));
      record("ok", "append");
      record("invoke", "get");
      record("ok", "get", await retrying(() => service.client(anyNode()).read((state) => state.get("k"))));
    }
  }

  async function crashLeaders(): Promise<void> {
    for (const progress of [30, 80]) {
      await cluster.until(() => history.length > progress);
      const leader = await cluster.leader();
      cluster.crash(leader);
      await cluster.advance(500);
      await cluster.restart(leader);
    }
  }

  await Promise.all([...[0, 1, 2].map(runClient), crashLeaders()]);
  expect(cluster.messages().filter(({ lost }) => lost).length).toBeGreaterThan(0.04 * cluster.messages().length);
  return checkHistory(parseHistory(JSON.stringify(history)), keyValue).verdict;
}

test.each([1, 2, 3])("retries are linearizable in sessions, and are caught without them (seed %d)", async (seed) => {
  expect([await verdictOf(seed, true), await verdictOf(seed, false)]).toEqual(["linearizable", "not"]);
});
