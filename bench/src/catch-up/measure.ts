/**
 * Measures how long a new member takes to receive a large state and vote. That covers sending, writing, verifying and restoring
 * the snapshot. The baseline is a synced copy of the snapshot file on the same disk.
 */
import { closeSync, fdatasyncSync, openSync, readdirSync, readSync, rmSync, writeSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "@quorate/test-support";
import { BenchFailure } from "../failure.js";
import { ForkedNode } from "../forked-node.js";
import type { Answer, Order } from "./messages.js";

const NODE = new URL("./node.js", import.meta.url);
const MEBIBYTE = 1024 * 1024;

class Node extends ForkedNode<Order, Answer> {
  constructor(name: string, execArgv: readonly string[]) {
    super(name, NODE, execArgv, (answer) => (answer.type === "failed" ? answer.message : undefined));
  }

  async report(): Promise<Extract<Answer, { type: "report" }>> {
    const answer = await this.request({ type: "report" });
    if (answer.type !== "report") throw new Error(`expected a "report" response, but got "${answer.type}"`);
    return answer;
  }
}

interface Measured {
  readonly catchUpSeconds: number;
  readonly copySeconds: number;
  /** The most that each process ever had. */
  readonly leaderMiB: number;
  readonly newMemberMiB: number;
}

export async function measureCatchUp(pieces: number, directory: string, execArgv: readonly string[]): Promise<Measured> {
  const [one = 0, other = 0] = await freePorts(2);
  const [a, b] = [
    { id: "a", address: `127.0.0.1:${one}` },
    { id: "b", address: `127.0.0.1:${other}` },
  ];
  const cluster = [{ name: a.id, address: a.address }];
  const [leader, newMember] = [new Node("a", execArgv), new Node("b", execArgv)];
  try {
    await leader.request({ type: "open", ...a, cluster, directory: join(directory, "a") });
    await leader.request({ type: "fill", pieces });
    const copySeconds = copy(join(directory, "a", "snapshots"), join(directory, "copy"));
    const opened = newMember.request({ type: "open", ...b, cluster, directory: join(directory, "b") });
    const begun = performance.now();
    await leader.request({ type: "add", ...b });
    const catchUpSeconds = (performance.now() - begun) / 1000;
    await opened;
    const [had, has] = [await leader.report(), await newMember.report()];
    if (has.pieces !== pieces) throw new BenchFailure(`the new member has ${has.pieces} of ${pieces} MiB`);
    await Promise.all([leader.request({ type: "close" }), newMember.request({ type: "close" })]);
    return { catchUpSeconds, copySeconds, leaderMiB: had.residentMiB, newMemberMiB: has.residentMiB };
  } finally {
    if (execArgv.length === 0) await Promise.all([leader.kill(), newMember.kill()]);
  }
}

/** As many bytes, read and written in pieces, and one sync at the end. */
function copy(folder: string, to: string): number {
  const name = readdirSync(folder).find((each) => each.endsWith(".snapshot")) ?? "";
  const buffer = new Uint8Array(MEBIBYTE);
  const begun = performance.now();
  const [source, target] = [openSync(join(folder, name), "r"), openSync(to, "w")];
  for (let length = readSync(source, buffer); length > 0; length = readSync(source, buffer)) writeSync(target, buffer, 0, length);
  fdatasyncSync(target);
  const seconds = (performance.now() - begun) / 1000;
  closeSync(source);
  closeSync(target);
  rmSync(to);
  return seconds;
}
