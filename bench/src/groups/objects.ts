/** Commands through `host.objects` on three hosts, compared with the same commands through routes. */
import { median } from "../statistics.js";
import { compare } from "./compare.js";
import { HOSTS, withCluster } from "./hosts.js";
import type { Through } from "./object-calls.js";

const NAMES = Array.from({ length: 48 }, (_, index) => `tenant-${index}`);
const CALLERS_PER_HOST = 200;
const CREATIONS_PER_ROUND = 40;

export function objectTable(directory: string, roundMs: number): Promise<string[]> {
  return withCluster(directory, HOSTS, { machine: "objects", placement: { replicas: 3 } }, async (members) => {
    for (const through of ["route", "object"] as const) await members.a.call("createAndWrite", through, NAMES);
    const rate = async (through: Through): Promise<number> => {
      const writes = await Promise.all(
        HOSTS.map((id) => members[id].call("writeByName", through, NAMES, CALLERS_PER_HOST, roundMs)),
      );
      return (1000 * writes.reduce((sum, each) => sum + each)) / roundMs;
    };
    const plain = await compare<Through>("object", "route", "per second", rate);
    const first = await compare("object", "route", "µs", async (through) => {
      return 1000 * median(await members.a.call("createAndWrite", through, CREATIONS_PER_ROUND));
    });
    // The keys stay in memory, so they come last.
    const keyed = await compare<Through>("keyedObject", "route", "per second", rate);
    return [
      `| ${NAMES.length} objects or groups on three hosts | Objects | Routes | Ratio |`,
      "|---|---|---|---|",
      `| Commands with ${HOSTS.length * CALLERS_PER_HOST} callers | ${plain} |`,
      `| The same, with a \`key\` on each command to an object | ${keyed} |`,
      `| Median latency of the first command to a new object, and of \`createGroup\` and one command | ${first} |`,
    ];
  });
}
