/**
 * Finishes the marked retirements, on the leader of group 0. The groups' own leaders do the moving (../placement/mover.ts). Once
 * they have nothing left in motion, this file waits until every group has released the host (verdict.ts), marks it as `leaving`,
 * and removes it. That mark fails if the retirement was withdrawn meanwhile, and no withdrawal succeeds after it.
 */

import type { Index, MemberId, Micros } from "../../../core/types.js";
import { submitChange } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import { AbortableCall } from "../../process/abortable-call.js";
import { asError, runTask, type Task } from "../../task.js";
import { electionTimeouts, hostsOf, hostsText, placementOf, revisionOf, type StartedRoot } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import { retiringIn } from "../list/placement.js";
import type { Announcements } from "../placement/announcements.js";
import { proposePlacement, withStage } from "../placement/registrar.js";
import { backlogOfHost, forcedRemovalOf, isStuckSince, type Unmoved } from "../placement/status.js";
import type { LameDuck } from "./lame-duck.js";
import { type ReleaseParts, Releases, remedyFor } from "./releases.js";

/** Two checks can meet two unrelated elections, because they are far apart while the retirement is held up. */
const STUCK_CHECKS = 3;

/** What the checks have found for one host, under one revision of the placement. */
interface Findings {
  readonly releases: Releases;
  /** The groups that every check has found unconfirmed since then. One that is only between two leaders is not reported. */
  unconfirmed: ReadonlyMap<string, { readonly since: Micros; readonly checks: number }>;
  /** The groups that hold up the retirement, and that no leader reports. */
  obstacles: readonly Unmoved[];
}

interface RetirementParts extends ReleaseParts {
  readonly lameDuck: LameDuck;
}

export class Retirements {
  readonly #root: StartedRoot;
  readonly #parts: RetirementParts;
  readonly #announcements: Announcements;
  readonly #findings = new Map<MemberId, Findings>();
  #revision: Index = 0;
  /** Infinite while a check is in progress. */
  #nextCheckAt: Micros = 0;

  constructor(parts: RetirementParts, announcements: Announcements) {
    this.#root = parts.root;
    this.#parts = parts;
    this.#announcements = announcements;
  }

  get obstacles(): readonly Unmoved[] {
    return [...this.#findings.values()].flatMap(({ obstacles }) => obstacles);
  }

  tick(): void {
    const root = this.#root;
    const leads = root.isUp && root.running.raft.role === "leader";
    if (!leads || revisionOf(root) !== this.#revision) this.#findings.clear();
    this.#revision = revisionOf(root);
    const hasWork = leads && retiringIn(placementOf(root)).length > 0;
    if (!hasWork || root.clock.now() < this.#nextCheckAt) return;
    this.#nextCheckAt = Number.POSITIVE_INFINITY;
    // A step fails if this host loses its leadership, or stops. The next check, here or elsewhere, starts over.
    runTask(
      () => this.#advance(new AbortableCall(root)),
      () => {
        const isBlocked = [...this.#findings].some(
          ([id, { obstacles }]) => obstacles.length > 0 || backlogOfHost(root, this.#announcements, id).stuck > 0,
        );
        this.#nextCheckAt =
          root.clock.now() + electionTimeouts(root, isBlocked ? TIMEOUTS.blockedRetirementCheck : TIMEOUTS.retirementCheck);
      },
    );
  }

  *#advance(call: AbortableCall): Task<void> {
    const root = this.#root;
    const revision = revisionOf(root);
    for (const { id, stage } of placementOf(root)?.hosts ?? []) {
      // The findings belong to one revision, and a host may have been marked again since.
      if (revisionOf(root) !== revision) return;
      if (stage === "active" || !root.isUp || !hostsOf(root).includes(id)) continue;
      const findings = this.#findings.getOrInsertComputed(id, () => ({
        releases: new Releases(this.#parts, { kind: "retirement", leaving: [id] }, revision),
        unconfirmed: new Map(),
        obstacles: [],
      }));
      if (stage === "leaving" || (yield* this.#release(call, id, findings))) yield* this.#remove(call, id, findings);
    }
  }

  /** Returns true once the host is `leaving`. */
  *#release(call: AbortableCall, host: MemberId, findings: Findings): Task<boolean> {
    const root = this.#root;
    const [placement, revision] = [placementOf(root), revisionOf(root)];
    const { groups, stuck } = backlogOfHost(root, this.#announcements, host);
    if (groups > stuck || !placement?.hosts.some(({ id, stage }) => id === host && stage === "retiring")) return false;
    // The removal would have to wait too, but the retirement could then no longer be withdrawn.
    const { staged } = root.running.raft.configuration;
    if (staged !== null) {
      const cause = `the addition of ${hostsText(staged.promote)} is still in progress: wait for it, or cancel it with host.membership.cancel()`;
      findings.obstacles = [cannotRemove(host, cause)];
      return false;
    }
    const round = yield* findings.releases.nextRound(call);
    const now = root.clock.now();
    findings.unconfirmed = new Map(
      round.unconfirmed.map((name) => {
        const { since = now, checks = 0 } = findings.unconfirmed.get(name) ?? {};
        return [name, { since, checks: checks + 1 }];
      }),
    );
    const ifLost = `Only if its majority is permanently lost, give it up with ${forcedRemovalOf(host)}`;
    findings.obstacles = [...findings.unconfirmed]
      .filter(([, { since, checks }]) => checks >= STUCK_CHECKS && isStuckSince(root, since))
      .map(([name]) => ({ name, members: [host], reason: `it has no leader: ${remedyFor(name, round)}. ${ifLost}` }));
    if (round.needed.length + round.unconfirmed.length > 0 || revisionOf(root) !== revision) return false;
    return yield* proposePlacement(root, withStage(placement, host, "leaving"));
  }

  *#remove(call: AbortableCall, host: MemberId, findings: Findings): Task<void> {
    const root = this.#root;
    yield* this.#parts.lameDuck.awaitIdle(call, [host], () => root.running.raft.role === "leader");
    // The change names the host, so the index keeps it from reaching a successor with the same name.
    const expectedIndex = root.running.raft.configurationIndex;
    if (!hostsOf(root).includes(host)) return;
    const options = { expectedIndex, timeoutMs: undefined, onProgress: null, untilCommitted: false };
    try {
      yield* call.request((done) => submitChange(root, { kind: "members", remove: [memberName(host)] }, options, done));
    } catch (error) {
      findings.obstacles = [cannotRemove(host, asError(error).message)];
    }
  }
}

function cannotRemove(host: MemberId, cause: string): Unmoved {
  return { name: "", members: [host], reason: `${memberName(host)} cannot be removed yet: ${cause}` };
}
