/** More groups than one host can hold, with three replicas each, spread evenly over 15 hosts. */
import { count } from "../markdown.js";
import { median } from "../statistics.js";
import { LOSS_HEADINGS, loseHosts } from "./host-loss.js";
import { withCluster } from "./hosts.js";

const HOSTS = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o"] as const;
const LANES = 8;
const LOOKUPS = 200;

function measure(directory: string, groups: number): Promise<string[]> {
  return withCluster(directory, HOSTS, { machine: "versioned" }, async (members, start) => {
    const place = (host: (typeof HOSTS)[number], at: number): Promise<void> => {
      const voters = [...HOSTS, ...HOSTS].slice(at, at + 3);
      const indexes = Array.from({ length: groups }, (_, index) => index).filter((index) => index % HOSTS.length === at);
      return members[host].call(
        "place",
        indexes.map((index) => [`tenant-${index}`, voters] as const),
        LANES,
      );
    };
    await Promise.all(HOSTS.map(place));
    const memories: number[] = [];
    for (const host of HOSTS) memories.push(await members[host].call("memory"));
    const lookups = await members.a.call("locate", LOOKUPS);
    return [
      `${count(median(memories) / 2 ** 20)} MiB`,
      `${count(median(lookups))} / ${count(Math.max(...lookups))} ms`,
      ...(await loseHosts(members, start)),
    ];
  });
}

export async function scaleOutTable(directory: string, groups: number): Promise<string[]> {
  return [
    `| Groups on ${HOSTS.length} hosts | Memory per host | Lookup | ${LOSS_HEADINGS} |`,
    "|---|---|---|---|---|---|---|",
    `| ${count(groups)} | ${(await measure(directory, groups)).join(" | ")} |`,
  ];
}
