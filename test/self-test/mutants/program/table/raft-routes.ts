/** Routed calls and named queries (docs/guides/routing.md). */
import { bugsIn, type Mutant } from "../mutant.js";

const ROUTING = "packages/raft/src/runtime/host/routing";
const SIMULATION = "sim/groups/routed-hosts";
const named = (test: string) => ({ file: "runtime/host/routes", test });

export const ROUTES: readonly Mutant[] = [
  ...bugsIn(`${ROUTING}/shared-watches.ts`, "runtime/host/shared-watches", [
    {
      id: "RT20",
      title: "a shared request takes a watch back in time",
      find: "result.index < watch.previous.seen.index",
      replace: "result.index < 0",
    },
    {
      id: "RT21",
      title: "a watch that ends takes the others with it",
      find: "if (shared.watches.size === 0) shared.call",
      replace: "shared.call",
    },
  ]),
  ...bugsIn(`${ROUTING}/rules.ts`, SIMULATION, [
    {
      id: "RT01",
      title: "a command is sent again after a reply with an unknown outcome",
      find: 'if (outcome !== "not-executed" || reason === "groupNotFound") return false;',
      replace: 'if (outcome === "unknown") return true; if (reason === "groupNotFound") return false;',
    },
    {
      id: "RT02",
      title: "a command is sent again when its host falls silent",
      find: 'kind === "command" && wasSent ? "unknown" : "retry"',
      replace: 'kind === "watch" && !wasSent ? "unknown" : "retry"',
    },
    {
      id: "RT03",
      title: "a follower accepts commands although a pending change removes it",
      find: '(role === "leader" || staged?.remove.includes(own) !== true)',
      replace: "(role !== undefined || staged === null)",
      caughtBy: { file: "runtime/host/routing-rules" },
    },
  ]),
  ...bugsIn(`${ROUTING}/attempts.ts`, SIMULATION, [
    {
      id: "RT04",
      title: "a command that has left counts as never sent",
      find: "unsent === null || !this.#outbox.cancel(host, unsent)",
      replace: "unsent !== null && !this.#outbox.cancel(host, unsent)",
    },
    {
      id: "RT05",
      title: "a command that counts as never sent leaves later",
      find: "!this.#outbox.cancel(host, unsent)",
      replace: "!this.#outbox.has(host, unsent)",
      caughtBy: named("waits for its connection"),
    },
  ]),
  ...bugsIn(`${ROUTING}/local-replicas.ts`, SIMULATION, [
    {
      id: "RT06",
      title: "a replica gives back a command that it has passed to a leader",
      find: 'proposal.state !== "waiting";',
      replace: 'proposal.state === "settled";',
    },
    {
      id: "RT07",
      title: "a routed query reads the replica's current state",
      find: "seen?.index ?? null",
      replace: "seen?.index ?? 0",
    },
    {
      id: "RT08",
      title: "a watch goes back to the state of a lagging replica",
      find: "seen?.index ?? null",
      replace: "seen === null ? null : 0",
      caughtBy: named("never goes back"),
    },
    {
      id: "RT09",
      title: "a query sees the serving host's own initial state",
      find: "mayNeedBarrier && seen === null ?",
      replace: "mayNeedBarrier && seen !== null ?",
      caughtBy: named("the logged initial state"),
    },
  ]),
  ...bugsIn(`${ROUTING}/call.ts`, named("never passes to a group of the same name"), [
    {
      id: "RT10",
      title: "a watch passes to the next group of its name",
      find: "previous?.record ?? this.#parts.knownGroup(name)",
      replace: "this.#parts.knownGroup(name) ?? previous?.record ?? null",
    },
    {
      id: "RT11",
      title: "a host with a stale list reports that a group does not exist",
      find: "if (successor === null) return",
      replace: "if (successor === null || successor.group > 0) return",
      caughtBy: named("whose list lags"),
    },
    {
      id: "RT22",
      title: "a routed command gets its timer only after its deadline",
      find: "this.#expiresAt - now <= lead",
      replace: "this.#expiresAt + lead <= now",
      caughtBy: named("and no later"),
    },
  ]),
];
