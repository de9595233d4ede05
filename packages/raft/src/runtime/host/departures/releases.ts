/** Collects the groups' releases of departing hosts, in rounds of surveys. verdict.ts judges each round. */

import { invariant } from "../../../core/invariants.js";
import type { Index, MemberId } from "../../../core/types.js";
import type { AbortableCall } from "../../process/abortable-call.js";
import { throwIfStopped } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import { hostsOf, hostsText, listOf, type StartedRoot } from "../common/host-view.js";
import type { GroupRecord } from "../list/group-record.js";
import { hasStandIn } from "../list/stand-in.js";
import type { GroupSurveys, Selection, Survey } from "../locating/group-surveys.js";
import type { ConfirmedLeaders } from "./confirmed-leaders.js";
import { type Departure, judgeDeparture, type Standing } from "./verdict.js";

export interface ReleaseParts {
  readonly root: StartedRoot;
  readonly surveys: GroupSurveys;
  readonly leaders: ConfirmedLeaders;
}

/** The names of the listed groups by their standing. */
export interface Round extends Readonly<Record<Exclude<Standing, "released">, readonly string[]>> {
  /** The hosts that have not responded. Any of them may hold a group, because the reports of the others can be stale. */
  readonly down: readonly MemberId[];
  /** The unconfirmed groups whose restore has not finished. */
  readonly restoring: readonly string[];
}

export class Releases {
  readonly #parts: ReleaseParts;
  readonly #departure: Departure;
  readonly #markedAt: Index;
  /** A release lasts, so a group that is between two leaders in a later round does not hold up the departure. */
  readonly #released = new Map<number, "released" | "weakened">();

  /** `markedAt` is the index in group 0 at which the hosts were marked. */
  constructor(parts: ReleaseParts, departure: Departure, markedAt: Index) {
    invariant(markedAt > 0, "groups release only a marked host", () => hostsText(departure.leaving));
    this.#parts = parts;
    this.#departure = departure;
    this.#markedAt = markedAt;
  }

  /** Throws if this host stops. */
  *nextRound(call: AbortableCall): Task<Round> {
    const { root, leaders } = this.#parts;
    while (root.isUp && leaders.since(this.#markedAt) === null) yield* call.pause();
    const led = yield* this.#survey(call, { ledSince: this.#markedAt });
    const all = yield* this.#survey(call, "all");
    const hosts = hostsOf(root);
    const standingOf = judgeDeparture(this.#departure, { led, all, hosts });
    const groups: Record<Standing, GroupRecord[]> = { released: [], weakened: [], needed: [], unconfirmed: [] };
    for (const record of listOf(root).groups) {
      const standing = standingOf(record.group);
      if (standing === "needed") this.#released.delete(record.group);
      else if (standing !== "unconfirmed") this.#released.set(record.group, standing);
      groups[this.#released.get(record.group) ?? standing].push(record);
    }
    const filled = new Set([...all.values()].flat().flatMap((report) => (hasStandIn(report) ? [] : report.group)));
    // A replacement that waits for its name has all its data on its initial voters, and no leader yet.
    const replacements = listOf(root).reservations.replacements.filter(({ founding }) =>
      founding.voters.some((id) => this.#departure.leaving.includes(id)),
    );
    return {
      weakened: namesOf(groups.weakened),
      needed: namesOf(groups.needed),
      unconfirmed: namesOf([...groups.unconfirmed, ...replacements]),
      down: hosts.filter((id) => !all.has(id)),
      restoring: namesOf([
        ...groups.unconfirmed.filter(({ group, founding }) => hasStandIn(founding) && !filled.has(group)),
        ...replacements,
      ]),
    };
  }

  *#survey(call: AbortableCall, groups: Selection): Task<Survey> {
    const { root, surveys } = this.#parts;
    throwIfStopped(root);
    const survey = yield* call.wait<Survey>((done) => surveys.run({ groups, onEnd: (result) => done(null, result) }));
    throwIfStopped(root);
    return survey;
  }
}

function namesOf(records: readonly GroupRecord[]): readonly string[] {
  return records.map(({ name }) => name);
}

/** What makes an unconfirmed group release the hosts, without a loss. */
export function remedyFor(name: string, { down, restoring }: Round): string {
  if (down.length > 0) return `start ${hostsText(down)}`;
  return restoring.includes(name)
    ? "finish its restore, or repeat the restore if it was interrupted"
    : `check its replicas with quorate status --group ${JSON.stringify(name)}`;
}
