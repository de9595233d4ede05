/**
 * Finishes the marked retirements, on the leader of group 0. The groups' own leaders do the moving (mover.ts). Once they have nothing
 * left in motion, this file checks every listed group (retirement-verdict.ts), marks the host as `leaving`, and removes it. That mark
 * fails if the retirement was withdrawn meanwhile, and no withdrawal succeeds after it.
 */
import type { Index, MemberId, Micros } from "../../../core/types.js";
import { submitChange } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import { asError, call, runTask, type Task } from "../../task.js";
import { electionTimeouts, groupsText, hostsOf, hostsText, listOf, placementOf, type Root, revisionOf } from "../host-view.js";
import type { GroupSurveys, Selection, Survey } from "../locating/group-surveys.js";
import type { Announcements } from "../placement/announcements.js";
import { retiringIn } from "../placement/placement.js";
import { proposePlacement, withStage } from "../placement/registrar.js";
import { backlogOfHost, type Unmoved } from "../placement/status.js";
import { judgeRetirement, type Standing } from "./retirement-verdict.js";

/** The election timeouts between two checks, each of which makes every host report on all its groups. */
const CHECK_TIMEOUTS = 2;
/** The same while groups hold up the retirement, which can last for days. */
const BLOCKED_CHECK_TIMEOUTS = 10;
/** A group counts as leaderless only after this many election timeouts, because its leader may just be late or in transfer. */
const LEADERLESS_TIMEOUTS = 30;

const ACCEPT_LOSS = "or accept the loss with host.membership.remove";
const REASONS: Readonly<Record<Exclude<Standing, "clear" | "listed">, string>> = {
  leaderless: "it has no leader",
  needed: `it has no leader, and may need the retiring host: start its other voters, remove the group, ${ACCEPT_LOSS}`,
  unreported: `too few of its hosts are running to tell whether it needs the retiring host: start them, remove the group, ${ACCEPT_LOSS}`,
  restoring:
    "its restore on the retiring host has not finished: if it was interrupted, remove the group, and restore it on another host",
};

/** What the checks have found for one host, under one revision of the placement. */
interface Findings {
  readonly cleared: Set<number>;
  /** The groups that no leader reports, and since when each has had its standing. */
  unled: ReadonlyMap<number, { readonly standing: Standing; readonly since: Micros }>;
  /** The groups that hold up the retirement, and that no leader reports. */
  blockers: readonly Unmoved[];
}

export class Retirements {
  readonly #root: Root;
  readonly #surveys: GroupSurveys;
  readonly #announcements: Announcements;
  readonly #findings = new Map<MemberId, Findings>();
  #revision: Index = 0;
  /** Infinite while a check is in progress. */
  #nextCheckAt: Micros = 0;

  constructor(root: Root, surveys: GroupSurveys, announcements: Announcements) {
    this.#root = root;
    this.#surveys = surveys;
    this.#announcements = announcements;
  }

  get blockers(): readonly Unmoved[] {
    return [...this.#findings.values()].flatMap(({ blockers }) => blockers);
  }

  tick(): void {
    const root = this.#root;
    const leads = root.running?.raft.role === "leader";
    if (!leads || revisionOf(root) !== this.#revision) this.#findings.clear();
    this.#revision = revisionOf(root);
    const hasWork = leads && retiringIn(placementOf(root)).length > 0;
    if (!hasWork || root.clock.now() < this.#nextCheckAt) return;
    this.#nextCheckAt = Number.POSITIVE_INFINITY;
    // A step fails if this host loses its leadership, or stops. The next check, here or elsewhere, starts over.
    runTask(
      () => this.#advance(),
      () => {
        const isBlocked = [...this.#findings].some(
          ([id, { blockers }]) => blockers.length > 0 || backlogOfHost(root, this.#announcements, id).stuck > 0,
        );
        this.#nextCheckAt = root.clock.now() + electionTimeouts(root, isBlocked ? BLOCKED_CHECK_TIMEOUTS : CHECK_TIMEOUTS);
      },
    );
  }

  *#advance(): Task<void> {
    const root = this.#root;
    for (const { id, stage } of placementOf(root)?.hosts ?? []) {
      if (stage === "active" || !root.isUp || !hostsOf(root).includes(id)) continue;
      const findings = this.#findings.get(id) ?? { cleared: new Set(), unled: new Map(), blockers: [] };
      this.#findings.set(id, findings);
      if (stage === "leaving" || (yield* this.#release(id, findings))) yield* this.#remove(id, findings);
    }
  }

  /** Returns true once the host is `leaving`. */
  *#release(host: MemberId, findings: Findings): Task<boolean> {
    const root = this.#root;
    const [placement, revision] = [placementOf(root), revisionOf(root)];
    const { groups, stuck } = backlogOfHost(root, this.#announcements, host);
    if (groups > stuck || !placement?.hosts.some(({ id, stage }) => id === host && stage === "retiring")) return false;
    // The removal would have to wait too, but the retirement could then no longer be withdrawn.
    const { staged = null } = root.running?.raft.configuration ?? {};
    if (staged !== null) {
      const cause = `the addition of ${hostsText(staged.promote)} is still in progress: wait for it, or cancel it with host.membership.cancel`;
      findings.blockers = [cannotRemove(host, cause)];
      return false;
    }
    const led = yield* this.#survey({ ledSince: revision });
    const all = yield* this.#survey("all");
    const list = listOf(root);
    if (list === "notStarted" || revisionOf(root) !== revision) return false;

    const standingOf = judgeRetirement(host, { led, all, hosts: hostsOf(root), retiring: retiringIn(placement) });
    const now = root.clock.now();
    const unled = new Map<number, { readonly standing: Standing; readonly since: Micros }>();
    const blockers: Unmoved[] = [];
    const skipped: string[] = [];
    let isHeld = false;
    for (const record of list.groups) {
      const { group, name } = record;
      const standing = standingOf(record);
      // A group stays clear, so that one that is between two leaders at every check cannot hold up the retirement.
      if (standing === "clear") findings.cleared.add(group);
      if (standing === "clear" || (standing === "leaderless" && findings.cleared.has(group))) continue;
      if (standing === "listed") {
        isHeld = true;
        continue;
      }
      const before = findings.unled.get(group);
      const since = before?.standing === standing ? before.since : now;
      unled.set(group, { standing, since });
      if (standing === "leaderless" && now - since >= electionTimeouts(root, LEADERLESS_TIMEOUTS)) skipped.push(name);
      // A group that is only between two leaders is not reported.
      else if (before === undefined) isHeld = true;
      else blockers.push({ name, members: [host], reason: REASONS[standing] });
    }
    Object.assign(findings, { unled, blockers });
    if (isHeld || blockers.length > 0 || !(yield* proposePlacement(root, withStage(placement, host, "leaving")))) return false;
    if (skipped.length > 0)
      root.warning(
        `retiring ${memberName(host)} without a leader of ${groupsText(skipped)}: the next leader replaces that host, if it is a member`,
      );
    return true;
  }

  #survey(groups: Selection): Task<Survey> {
    if (!this.#root.isUp) throw new Error("the host has stopped");
    return call((done) => this.#surveys.run({ groups, onEnd: (survey) => done(null, survey) }));
  }

  *#remove(host: MemberId, findings: Findings): Task<void> {
    const root = this.#root;
    // The change names the host, so the index keeps it from reaching a successor with the same name.
    const expectedIndex = root.running?.raft.configurationIndex ?? null;
    if (!hostsOf(root).includes(host)) return;
    const options = { expectedIndex, timeoutMs: undefined, onProgress: null, untilCommitted: false };
    try {
      yield* call((done) => submitChange(root, { kind: "members", remove: [memberName(host)] }, options, done));
    } catch (error) {
      findings.blockers = [cannotRemove(host, asError(error).message)];
    }
  }
}

function cannotRemove(host: MemberId, cause: string): Unmoved {
  return { name: "", members: [host], reason: `${memberName(host)} cannot be removed yet: ${cause}` };
}
