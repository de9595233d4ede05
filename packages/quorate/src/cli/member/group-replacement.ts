/**
 * Replaces a host in one group, for `quorate member replace --all-groups`.
 *
 * One replacement is one configuration change, and is conditional on the configuration from which it was planned. Of several
 * concurrent or repeated commands, only one can therefore add a member.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Description, RaftError } from "@quorate/raft/internal";
import type { WantedMemberChange } from "../../server/http/members/protocol.js";
import { describeCallFailure } from "../calls/call-failure.js";
import { NodeClient } from "../calls/node-client.js";
import { CommandFailure } from "../failure.js";
import type { NewHost, SpareHosts } from "./new-hosts.js";
import { type NodeChangeOptions, nodeRequests } from "./node-requests.js";
import type { MemberRequests } from "./requests.js";
import type { MemberSettings } from "./settings.js";

/** Rejects with a CommandFailure if the change is not made. */
export type RunChange = (change: WantedMemberChange, requests: MemberRequests) => Promise<unknown>;

/** What the replacements in all groups share. */
export interface Evacuation {
  readonly settings: MemberSettings;
  readonly old: string;
  /** The host in `--add`. Without it, each group gets a spare host. */
  readonly given: NewHost | undefined;
  /** New hosts that disconnected. Every further group would wait for them until the timeout. */
  readonly lost: Set<string>;
  readonly run: RunChange;
  readonly nowMs: () => number;
}

export type Outcome =
  | { readonly kind: "changed"; readonly how: "moved"; readonly to: string }
  /** Either the old host left through another request, or it was a learner in a group that already had the new host. */
  | { readonly kind: "changed"; readonly how: "meanwhile" | "removed" }
  | { readonly kind: "not changed"; readonly problem: string }
  | { readonly kind: "skipped"; readonly reason: string };

export const notChanged = (problem: string): Outcome => ({ kind: "not changed", problem });

/** The errors of a change that was planned from an outdated configuration. */
const OUTDATED: ReadonlySet<string> = new Set(["configurationMoved", "unknownMember"]);
/** Gives a follower time to receive the latest configuration. */
const PAUSE_MS = 50;

export class GroupReplacement {
  readonly #evacuation: Evacuation;
  readonly #spares: SpareHosts;
  readonly #node: NodeClient;
  /** The new host of the latest attempt. */
  #chosen: NewHost | undefined;
  /** The node's error for the latest request. */
  #error: Pick<RaftError, "code" | "reason"> | null = null;

  constructor(evacuation: Evacuation, group: string, spares: SpareHosts) {
    this.#evacuation = evacuation;
    this.#spares = spares;
    this.#node = new NodeClient(evacuation.settings.directory ?? "", group);
  }

  async run(): Promise<Outcome> {
    const { settings, given, lost, nowMs } = this.#evacuation;
    if (given !== undefined && lost.has(given.name))
      return notChanged(`not attempted, because ${given.name} is no longer connected: start it, and repeat the command`);
    const ends = nowMs() + settings.timeoutMs;
    for (;;) {
      try {
        const outcome = await this.#attempt();
        if (outcome !== null) return outcome;
      } catch (error) {
        if (!OUTDATED.has(this.#error?.code ?? "")) return this.#failed(error);
      }
      if (nowMs() >= ends)
        return notChanged(`timed out after ${settings.timeoutMs} ms, because the members kept changing: repeat the command`);
      await sleep(PAUSE_MS);
    }
  }

  /** Returns null if the next step must be planned from a newer configuration. */
  async #attempt(): Promise<Outcome | null> {
    this.#error = null;
    const description = await this.#node.describe(this.#evacuation.settings.timeoutMs);
    const { state, configuration } = description.status;
    if (state === "joining") return this.#withoutReplica(description);
    if (configuration.committed && !configuration.joint && configuration.staged === null) return this.#replace(description);
    // The change in progress may be the same replacement, from a concurrent or interrupted run.
    await this.#request({ kind: "wait" }, {}).catch((error: unknown) => {
      throw error instanceof CommandFailure ? new CommandFailure(`while waiting for an earlier change: ${error.message}`) : error;
    });
    return null;
  }

  async #replace({ status: { members, configuration } }: Description): Promise<Outcome> {
    const { old, given, lost } = this.#evacuation;
    const leaving = members.find(({ name }) => name === old);
    if (leaving === undefined) return { kind: "changed", how: "meanwhile" };
    const chosen = given ?? this.#spares.take([...members.map(({ name }) => name), ...lost]);
    if (chosen === undefined)
      return notChanged(
        `every host that is up is already a member: start or add a host and repeat the command, or accept one replica fewer with quorate member remove ${old} --group NAME`,
      );
    this.#chosen = chosen;
    const to = chosen.name;
    const coming = members.find(({ name }) => name === to);
    if (leaving.voter && coming !== undefined)
      return notChanged(
        `${to} is already a member: ${coming.voter ? "" : "remove that learner, or "}repeat the command without --add`,
      );

    const planned = { expectedIndex: configuration.index };
    const removal: WantedMemberChange = { kind: "remove", names: [old] };
    // A learner is replaced by a learner, so that the quorum stays the same.
    if (leaving.voter) await this.#request({ kind: "replace", remove: [old], add: [chosen] }, planned);
    else if (coming !== undefined) {
      await this.#request(removal, planned);
      return { kind: "changed", how: "removed" };
    } else await this.#request(removal, { ...planned, newLearner: chosen });
    return { kind: "changed", how: "moved", to };
  }

  async #request(wanted: WantedMemberChange, options: NodeChangeOptions): Promise<void> {
    const { settings, run } = this.#evacuation;
    const requests = nodeRequests(this.#node, settings.directory ?? "", options);
    const change: MemberRequests["change"] = async (...request) => {
      const end = await requests.change(...request);
      this.#error = "error" in end && end.error instanceof RaftError ? end.error : null;
      return end;
    };
    await run(wanted, { ...requests, change });
  }

  #withoutReplica({ status }: Description): Outcome {
    return status.id === this.#evacuation.old
      ? { kind: "changed", how: "meanwhile" }
      : { kind: "skipped", reason: "this host is no longer a member" };
  }

  async #failed(error: unknown): Promise<Outcome> {
    const { settings, old, lost } = this.#evacuation;
    const after = await this.#node.describe(settings.timeoutMs).catch((failure: Error) => failure);
    // The host rejects the name of a removed group. If the name has been reused, the next survey finds the new group.
    if (this.#error?.reason === "groupNotFound" || (after instanceof RaftError && after.code === "invalidArgument"))
      return { kind: "skipped", reason: "removed while this command ran" };
    if (!(after instanceof Error)) {
      const { state, members, peers } = after.status;
      if (state === "joining") return this.#withoutReplica(after);
      if (state === "running" && members.every(({ name }) => name !== old)) return { kind: "changed", how: "meanwhile" };
      for (const { name, connected } of peers) if (name === this.#chosen?.name && !connected) lost.add(name);
    }
    return notChanged(error instanceof CommandFailure ? error.message : describeCallFailure(error));
  }
}
