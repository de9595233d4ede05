/** `npm run bench -- machines`: a bank from `defineMachine` in clusters of three processes. */
import { join } from "node:path";
import { freePorts } from "@quorate/test-support";
import { ForkedNode } from "./forked-node.js";
import { measureLargeCommands } from "./machines/large-commands.js";
import type { Request, Response } from "./machines/node.js";
import { count } from "./markdown.js";
import { runBench, type Where } from "./one-table.js";
import { median } from "./statistics.js";

const IN_FLIGHT = 256;
const ROUND_MS = 2000;

type Member = ForkedNode<Request, Response>;

async function openBank(accounts: number, where: Where, members: Member[]): Promise<Member> {
  const cluster = (await freePorts(3)).map((port, index) => ({ name: `n${index}`, address: `127.0.0.1:${port}` }));
  const module = new URL("./machines/node.js", import.meta.url);
  const own = cluster.map(({ name }): Member => new ForkedNode(name, module, where.execArgv, ({ failure }) => failure));
  members.push(...own);
  const open = (member: Member): Promise<Response> => {
    const directory = join(where.directory, `${accounts}-${member.name}`);
    return member.request({ type: "open", id: member.name, cluster, directory });
  };
  await Promise.all(own.map(open));
  const first = own[0] as Member;
  await first.request({ type: "fill", accounts });
  return first;
}

async function measureSize(accounts: number, rounds: number, where: Where): Promise<string> {
  const members: Member[] = [];
  try {
    const bank = await openBank(accounts, where, members);
    const ask = async (request: Request): Promise<number> => (await bank.request(request)).value;
    const blocks = [await ask({ type: "backup", accounts }), await ask({ type: "restore" })].map((ms) => `${count(ms)} ms`);
    const scan = await ask({ type: "scan", accounts });
    const load: Request = { type: "load", accounts, inFlight: IN_FLIGHT, ms: ROUND_MS };
    await ask(load);
    const rates: number[] = [];
    for (let round = 0; round < rounds; round += 1) rates.push(await ask(load));
    return `| ${[count(accounts), count(median(rates)), ...blocks, `${count(scan)}×`].join(" | ")} |`;
  } finally {
    await Promise.all(members.map((member) => member.shutDown({ type: "exit" }, 10_000)));
  }
}

await runBench({
  name: "machines",
  about: "Measures a bank from defineMachine at the given size and at a tenth of it.",
  numbers: {
    accounts: { meaning: "accounts, in thousands", standard: 500, low: 10, high: 2000 },
    rounds: { meaning: "rounds of balance updates", standard: 7, low: 1, high: 100 },
  },
  hasProfiles: true,
  async measure({ accounts, rounds }, where) {
    const lines = [
      `| Accounts | Balance updates per second, ${IN_FLIGHT} in flight | Longest block: snapshot and backup | Longest block: restore | Scan through \`read\`, relative to a plain loop |`,
      "|---|---|---|---|---|",
    ];
    for (const thousands of [Math.round(accounts / 10), accounts]) lines.push(await measureSize(thousands * 1000, rounds, where));
    lines.push(
      "",
      "| Elements | Command on a single member | Time until it is committed | Relative to plain data |",
      "|---|---|---|---|",
    );
    for (const elements of [10_000, 100_000])
      lines.push(...(await measureLargeCommands(elements, join(where.directory, `shop-${elements}`))));
    return lines;
  },
});
