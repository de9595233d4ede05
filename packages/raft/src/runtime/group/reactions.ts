/** The work that each event of a group's core starts in the group's other components. */
import type { NodeEvent } from "../api/node.js";
import type { StateMachine } from "../api/state-machine.js";
import type { GroupContext } from "./context.js";
import { notifyNonMembers } from "./membership/non-members.js";
import { updatePeers } from "./peers/needed-peers.js";
import { firstRequestOf, type StartedGroup } from "./start-group.js";
import type { Hazards } from "./status/hazards.js";
import type { Health } from "./status/health.js";
import type { NodeStorage } from "./storage.js";

interface ReactingGroup extends Pick<GroupContext, "hostProcess" | "leave" | "number" | "options" | "warning"> {
  readonly hazards: Hazards;
  readonly health: Health;
  readonly storage: NodeStorage | null;
  readonly onTurn: (() => void) | null;
}

type Started = StartedGroup<StateMachine>;

/** Updates the warnings and the peers, which a listener may read from the status as soon as it sees the event. */
export function prepareFor(event: NodeEvent, group: ReactingGroup, started: Started): void {
  switch (event.type) {
    case "recoveryWaits":
      return group.health.reportRecovery();
    case "configurationCommitted":
      notifyNonMembers(group, started.raft);
      return updatePeers(group, started);
    case "configurationChanged":
    case "farewellEnded":
    case "roleChanged":
      return updatePeers(group, started);
    default:
  }
}

/** Reactions can publish further events, so they run after the listeners have seen their cause. */
export function reactTo(event: NodeEvent, group: ReactingGroup, started: Started, host: { membersChanged(): void } | null): void {
  const { divergence, catchUp, search, membership, removal } = started;
  divergence.happened(event);
  switch (event.type) {
    case "commitAdvanced":
      return membership.committed();
    case "leaderChanged":
      search.leaderChanged();
      membership.leaderLost();
      membership.consider();
      return group.hazards.update();
    case "configurationChanged":
      membership.consider();
      return group.hazards.update();
    case "configurationCommitted":
      membership.consider();
      removal.note();
      return host?.membersChanged();
    case "catchUpRound":
    case "farewellEnded":
    case "roleChanged":
      return membership.consider();
    case "snapshotRestored":
      catchUp.snapshotRestored();
      group.onTurn?.();
      return group.hazards.update();
    case "memberRemoved":
      return group.leave(event.index);
    case "diskWentBack":
      return renumber(group, started);
    default:
  }
}

/**
 * Skips ahead in the request IDs after a disk rollback. A leader ignores IDs that it has seen, and late responses to forgotten
 * requests must not match new ones.
 */
function renumber(group: ReactingGroup, { driver }: Started): void {
  group.storage?.skipForgottenBoots((error, boot) => {
    if (error === null) driver.renumberFrom(firstRequestOf(boot));
    else group.warning(`this node's start counter could not be updated: ${error.message}`);
  });
}
