/** Hosts, each in a process of member.ts. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { PlacementOptions, RaftHostOptions } from "@quorate/raft";
import { freePorts, until } from "@quorate/test-support";
import { ForkedNode } from "../forked-node.js";
import type { Methods } from "./member.js";

export const HOSTS = ["a", "b", "c"] as const;
export const READY_WITHIN_MS = 300_000;
const USE_LIBRARY = new URL("../against/use-library.js", import.meta.url);
const MEMBER = new URL("./member.js", import.meta.url);

type Name = (typeof HOSTS)[number];

export class Member extends ForkedNode<readonly unknown[], { readonly result?: unknown; readonly error?: string }> {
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
  readonly placement?: PlacementOptions;
  /** The other hosts wait to be added. By default, all are initial members. */
  readonly initialHosts?: number;
  /** The URL of another build's `@quorate/raft`. */
  readonly library?: string;
  /** Makes `longestTurn` work, at the cost of a timer. */
  readonly watchesTurns?: boolean;
}

type Body<Id extends string, Result> = (
  members: Readonly<Record<Id, Member>>,
  start: (name: Id, options?: Pick<RaftHostOptions, "purgePeriodMs"> & { readonly version?: number }) => Promise<void>,
) => Promise<Result>;

/** Calls `body` once the hosts are open. `start` replaces a member that has exited. */
export async function withCluster<Id extends string, Result>(
  parent: string,
  names: readonly Id[],
  { machine, idleHeartbeatMs = 60_000, placement, initialHosts = names.length, library, watchesTurns }: Omit<Settings, "groups">,
  body: Body<Id, Result>,
): Promise<Result> {
  const directory = mkdtempSync(join(parent, "groups-"));
  const ports = await freePorts(names.length);
  const addressOf = (name: Id): string => `127.0.0.1:${ports[names.indexOf(name)] ?? 0}`;
  const cluster = names.slice(0, initialHosts).map((name) => ({ name, address: addressOf(name) }));
  const members = {} as Record<Id, Member>;
  const maxGroups = names.length > HOSTS.length ? 100_000 : 10_000;
  const flags = [
    "--expose-gc",
    ...(library === undefined ? [] : [`--import=${USE_LIBRARY.href}?library=${encodeURIComponent(library)}`]),
  ];
  const start: Parameters<typeof body>[1] = (id, { version, ...options } = {}) => {
    members[id] = new Member(id, MEMBER, flags, ({ error }) => error);
    const own = { id, address: addressOf(id), directory: join(directory, id), join: names.indexOf(id) >= initialHosts };
    return members[id].call("open", { ...own, cluster, idleHeartbeatMs, maxGroups, placement, ...options }, machine, {
      version,
      watchesTurns,
    });
  };
  try {
    await Promise.all(names.map((id) => start(id)));
    return await body(members, start);
  } finally {
    await Promise.all(Object.values<Member>(members).map((member) => member.kill()));
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Calls `body` once each of three hosts has all groups, and they are quiescent if they can be. */
export function withHosts<Result>(parent: string, settings: Settings, body: Body<Name, Result>): Promise<Result> {
  const { groups, idleHeartbeatMs } = settings;
  return withCluster(parent, HOSTS, settings, async (members, start) => {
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
    return body(members, start);
  });
}
