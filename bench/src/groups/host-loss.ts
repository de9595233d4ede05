/** What callers on one host see while another host restarts, and after a third is killed. */
import { setTimeout as pause } from "node:timers/promises";
import { count } from "../markdown.js";
import { median } from "../statistics.js";
import { type Member, withHosts } from "./hosts.js";

const GROUPS = [2000, 6000, 10_000];
const CALLS_PER_SECOND = 20;
const PHASE_SECONDS = 15;

export const LOSS_HEADINGS = "A host closes | It starts again | Another is killed | 30 s later";

/** The calls go through host a. Returns a cell for each of `LOSS_HEADINGS`. */
export async function loseHosts(
  members: Readonly<Record<"a" | "b" | "c", Member>>,
  start: (name: "c") => Promise<void>,
): Promise<string[]> {
  const phase = async (action?: () => Promise<void>): Promise<string> => {
    const load = members.a.call("pace", CALLS_PER_SECOND, PHASE_SECONDS);
    const [{ times, failed }] = await Promise.all([load, pause(1000).then(action)]);
    return `${failed} failed; ${count(median(times))} / ${count(Math.max(...times))} ms`;
  };
  await phase();
  const closed = await phase(() => members.c.call("close").then(() => members.c.kill()));
  const started = await phase(() => start("c"));
  const killed = await phase(() => members.b.kill());
  await phase();
  return [closed, started, killed, await phase()];
}

export async function hostLossTable(directory: string, maxGroups: number): Promise<string[]> {
  const lines = [`| Groups | ${LOSS_HEADINGS} |`, "|---|---|---|---|---|"];
  for (const groups of GROUPS.filter((each) => each <= maxGroups))
    lines.push(`| ${count(groups)} | ${(await withHosts(directory, { groups, machine: "versioned" }, loseHosts)).join(" | ")} |`);
  return lines;
}
