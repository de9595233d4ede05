/** One of the three processes of `npm run bench -- groups`. It opens a host, creates groups on request, and reports their status. */
import { type Founder, openRaftHost, type RaftHost } from "@quorate/raft";
import { TallyMachine } from "../embedded/tally-machine.js";

export interface GroupsOrder {
  readonly id: string;
  readonly cluster: readonly Founder[];
  readonly directory: string;
  readonly idleHeartbeatMs: number;
}

export type GroupsQuestion = { readonly open: GroupsOrder } | { readonly make: number } | "look" | "close";

export interface GroupsAnswer {
  readonly error?: string;
  readonly groups?: number;
  readonly quiescent?: number;
  /** After a collection, in bytes. */
  readonly memory?: number;
}

let host: RaftHost<TallyMachine> | null = null;

async function answer(question: GroupsQuestion): Promise<GroupsAnswer> {
  if (typeof question === "object" && "open" in question) {
    host = await openRaftHost({ ...question.open, stateMachine: () => new TallyMachine() });
    return {};
  }
  const open = host;
  if (open === null) throw new Error("it is not open");
  if (typeof question === "object") {
    for (let made = 0; made < question.make; made += 100)
      await Promise.all(
        Array.from({ length: Math.min(100, question.make - made) }, (_, index) =>
          open.createGroup(`group ${made + index}`, { timeoutMs: 60_000 }),
        ),
      );
    return {};
  }
  if (question === "close") {
    await open.close();
    process.disconnect();
    return {};
  }
  globalThis.gc?.();
  const { groups } = open.status();
  return {
    groups: groups.length,
    quiescent: groups.filter((group) => group.quiescent).length,
    memory: process.memoryUsage().rss,
  };
}

process.on("message", (question: GroupsQuestion) => {
  answer(question).then(
    (given) => process.connected && process.send?.(given),
    (error: unknown) => process.send?.({ error: error instanceof Error ? error.message : String(error) } satisfies GroupsAnswer),
  );
});
process.on("disconnect", () => process.exit(0));
process.on("SIGINT", () => undefined);
