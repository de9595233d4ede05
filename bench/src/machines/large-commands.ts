/** Ordinary commands on large collections, on a single member, beside the same functions on plain data. */
import { defineMachine, openRaftNode } from "@quorate/raft";
import { freePorts } from "@quorate/test-support";
import { count } from "../markdown.js";
import { median } from "../statistics.js";

interface Order {
  readonly id: number;
  readonly customer: string;
  readonly items: number;
}

interface Shop {
  queue: Order[];
  readonly orders: Map<number, Order>;
}

const ORDERS_PER_COMMAND = 5000;
const ROUNDS = 7;

const commands = {
  add({ queue, orders }: Shop, first: number): void {
    for (let id = first; id < first + ORDERS_PER_COMMAND; id += 1) {
      queue.push({ id, customer: `customer ${id}`, items: id % 5 });
      orders.set(id, { id, customer: `customer ${id}`, items: id % 5 });
    }
  },
  find: ({ queue }: Shop): number | undefined => queue.find(({ items }) => items < 0)?.id,
  sum({ orders }: Shop): number {
    let sum = 0;
    for (const { items } of orders.values()) sum += items;
    return sum;
  },
  shift: ({ queue }: Shop): number | undefined => queue.shift()?.id,
  filter(shop: Shop, round: number): void {
    shop.queue = shop.queue.filter(({ id }) => id % 5000 !== 100 + round);
  },
};

const TITLES = {
  find: "`find` in an array",
  sum: "A sum over a Map",
  shift: "`shift`",
  filter: "`filter` and reassign",
} as const;

async function timeOf(work: () => unknown): Promise<number> {
  const start = performance.now();
  await work();
  return performance.now() - start;
}

export async function measureLargeCommands(elements: number, directory: string): Promise<string[]> {
  const emptyShop = (): Shop => ({ queue: [], orders: new Map() });
  const machine = defineMachine({ version: 1, initial: emptyShop(), commands });
  const [port] = await freePorts(1);
  const cluster = [{ name: "a", address: `127.0.0.1:${port}` }];
  const node = await openRaftNode({ id: "a", cluster, directory, stateMachine: machine });
  try {
    const client = machine.client(node, { timeoutMs: 120_000 });
    const shop = emptyShop();
    for (let first = 0; first < elements; first += ORDERS_PER_COMMAND) {
      commands.add(shop, first);
      await client.add(first);
    }
    const lines: string[] = [];
    for (const name of ["find", "sum", "shift", "filter"] as const) {
      const times: (readonly [ours: number, plain: number])[] = [];
      for (let round = 0; round < ROUNDS; round += 1)
        times.push([
          await timeOf(() => (name === "filter" ? client.filter(round) : client[name]())),
          await timeOf(() => commands[name](shop, round)),
        ]);
      const ratio = name === "shift" ? "" : `${count(median(times.map(([ours, direct]) => ours / direct)))}×`;
      lines.push(`| ${[count(elements), TITLES[name], `${count(median(times.map(([ours]) => ours)))} ms`, ratio].join(" | ")} |`);
    }
    return lines;
  } finally {
    await node.close();
  }
}
