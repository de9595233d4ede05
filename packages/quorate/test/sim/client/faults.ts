/** The faults of a run. Each says until when it excuses a lack of progress. No fault excuses a violation of safety. */
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { encode, pathOf } from "../../../src/protocol/rpc.js";
import type { App } from "./app.js";
import type { Cluster } from "./cluster.js";
import type { Link } from "./connection.js";

/** The time for an election, for a request that is in flight to time out, and for a client to dial again. */
export const RECOVERY_MS = 6000;

export interface Target {
  readonly cluster: Cluster;
  readonly app: App;
  readonly allApps: readonly App[];
  /** How long the fault lasts. */
  readonly ms: number;
  /** Starts another process on the app's host. */
  readonly restart: () => void;
}

export function disturb(victim: { healthyFromMs: number }, untilMs: number): void {
  victim.healthyFromMs = Math.max(victim.healthyFromMs, untilMs + RECOVERY_MS);
}

function impairLinks({ app: { world, host }, ms }: Target, ...faults: Exclude<keyof Link, "stall">[]): void {
  const all = [...host.links.values()];
  for (const link of world.random.chance(600) ? all : [world.pick(all)])
    for (const fault of faults) link[fault] = Math.max(link[fault], world.nowMs + ms);
  disturb(host, world.nowMs + ms);
}

function crashMembers({ cluster, ms }: Target, count: number): void {
  const { world, members } = cluster;
  const first = world.random.below(members.length);
  for (const member of [...members, ...members].slice(first, first + count)) {
    if (member.server === null) continue;
    member.crash();
    world.after(ms, () => member.start());
  }
  disturb(cluster, world.nowMs + ms);
}

function shutDown({ app, restart }: Target): void {
  app.close(() => {
    // Some programs exit at once, and others wait for their functions.
    app.world.after(app.world.pick([0, 3000]), () => app.process.kill());
    app.world.after(0, restart);
  });
}

export const FAULTS: Readonly<Record<string, (target: Target) => void>> = {
  "client crash"({ app, ms, restart }) {
    if (app.isTerminated) return;
    app.isTerminated = true;
    app.process.kill();
    app.world.after(ms / 2, restart);
  },
  "client shutdown": shutDown,
  "shutdown during an outage"(target) {
    crashMembers(target, 3);
    target.app.world.after(target.ms / 4, () => shutDown(target));
  },
  "client pause": ({ app, ms }) => app.process.pauseFor(ms),
  // If one process stayed awake, it would start the retries that the others must not miss.
  "client suspend"({ allApps, ms }) {
    for (const app of allApps) app.process.suspendFor(ms);
  },
  "wall clock step"({ app: { world, host } }) {
    const offsetMs = world.random.between(-8000, 8000);
    world.reach(offsetMs < host.wallOffsetMs ? "wall clock set back" : "wall clock set forward", `to ${offsetMs} ms`);
    host.wallOffsetMs = offsetMs;
    host.clockSetAtMs = world.nowMs;
    host.healthyFromMs = Math.max(host.healthyFromMs, world.nowMs);
  },
  "client partition": (target) => impairLinks(target, "requestsHeldUntilMs", "responsesHeldUntilMs"),
  "delayed requests": (target) => impairLinks(target, "requestsHeldUntilMs"),
  "delayed responses": (target) => impairLinks(target, "responsesHeldUntilMs"),
  "lossy network": (target) => impairLinks(target, "lossyUntilMs"),
  "member crash": (target) => crashMembers(target, 1),
  outage: (target) => crashMembers(target, target.cluster.world.pick([2, 3])),
  "member pause"({ cluster, ms }) {
    cluster.world.pick(cluster.members).process?.pauseFor(ms);
    disturb(cluster, cluster.world.nowMs + ms);
  },
  "member partition"({ cluster, ms }) {
    const { world, network, members } = cluster;
    const { address } = world.pick(members);
    for (const other of members.filter((member) => member.address !== address)) {
      world.after(ms, network.cut(address, other.address));
      world.after(ms, network.cut(other.address, address));
    }
    disturb(cluster, world.nowMs + ms);
  },
  compaction({ cluster }) {
    const request = encode(KV.method.compact.input, { revision: BigInt(cluster.history.revision) });
    cluster.hasCompacted = true;
    cluster.send(pathOf(KV.method.compact), request);
  },
};
