/** The methods of member.ts that compare objects with routes. objects.ts drives them. */
import { randomUUID } from "node:crypto";
import type { RaftHost } from "@quorate/raft";
import { counter } from "./route-calls.js";

export const KINDS = { counter };

export type ObjectHost = RaftHost<ReturnType<typeof counter>, typeof KINDS>;
export type Through = "route" | "object" | "keyedObject";

const PATIENT = { timeoutMs: 60_000 };

export function objectMethods(hostOf: () => ObjectHost) {
  const ADD: Record<Through, (name: string) => Promise<number>> = {
    route: (name) => counter.at(hostOf().route(name)).add(),
    object: (name) => hostOf().objects.counter(name).add(),
    keyedObject: (name) => hostOf().objects.counter(name, { key: randomUUID() }).add(),
  };
  let created = 0;

  return {
    /** Creates objects or groups one after another, each with one command. Returns how long each took. */
    async createAndWrite(through: "route" | "object", names: readonly string[] | number) {
      const all = typeof names === "number" ? Array.from({ length: names }, () => `new-${created++}`) : names;
      const times: number[] = [];
      for (const name of all) {
        const start = performance.now();
        if (through === "route") await hostOf().createGroup(name, PATIENT);
        await ADD[through](name);
        times.push(performance.now() - start);
      }
      return times;
    },
    /** Returns the number of commands. */
    async writeByName(through: Through, names: readonly string[], callers: number, ms: number) {
      const end = performance.now() + ms;
      let writes = 0;
      const call = async (): Promise<void> => {
        for (; performance.now() < end; writes += 1) await ADD[through](names[Math.floor(Math.random() * names.length)] ?? "");
      };
      await Promise.all(Array.from({ length: callers }, call));
      return writes;
    },
  };
}
