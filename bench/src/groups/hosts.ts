/** Three hosts, each in a process of member.ts. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { freePorts, until } from "@quorate/test-support";
import { ForkedNode } from "../forked-node.js";
import type { Methods } from "./member.js";

export const HOSTS = ["a", "b", "c"] as const;
export const READY_WITHIN_MS = 300_000;
const MEMBER = new URL("./member.js", import.meta.url);

type Name = (typeof HOSTS)[number];

class Member extends ForkedNode<readonly unknown[], { readonly result?: unknown; readonly error?: string }> {
  async call<Method extends keyof Methods>(
    method: Method,
    ...args: Parameters<Methods[Method]>
  ): Promise<Awaited<ReturnType<Methods[Method]>>> {
    return (await this.request([method, ...args])).result as Awaited<ReturnType<Methods[Method]>>;
  }
}

interface Settings {
  readonly groups: number;
  readonly machine: Parameters<Methods["open"]>[1];
  readonly idleHeartbeatMs?: number;
}

/** Calls `body` once every host has all groups, and they are quiescent if they can be. `start` replaces a member that has exited. */
export async function withHosts<Result>(
  parent: string,
  { groups, machine, idleHeartbeatMs = 60_000 }: Settings,
  body: (members: Readonly<Record<Name, Member>>, start: (name: Name) => Promise<void>) => Promise<Result>,
): Promise<Result> {
  const directory = mkdtempSync(join(parent, "groups-"));
  const ports = await freePorts(HOSTS.length);
  const cluster = HOSTS.map((name, index) => ({ name, address: `127.0.0.1:${ports[index] ?? 0}` }));
  const members = {} as Record<Name, Member>;
  const start = (id: Name): Promise<void> => {
    members[id] = new Member(id, MEMBER, ["--expose-gc"], ({ error }) => error);
    return members[id].call("open", { id, cluster, directory: join(directory, id), idleHeartbeatMs, maxGroups: 10_000 }, machine);
  };
  try {
    await Promise.all(HOSTS.map(start));
    await members.a.call("create", groups);
    for (const member of Object.values(members)) {
      // Each group also wakes briefly for its idle heartbeat.
      const isReady = (counts: ReturnType<Methods["count"]>): boolean =>
        counts.groups === groups && (idleHeartbeatMs === 0 || counts.quiescent >= 0.99 * groups);
      await until(
        async () => isReady(await member.call("count")),
        () => `${groups} groups`,
        READY_WITHIN_MS,
        200,
      );
    }
    return await body(members, start);
  } finally {
    await Promise.all(Object.values(members).map((member) => member.kill()));
    rmSync(directory, { recursive: true, force: true });
  }
}
