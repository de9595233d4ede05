/**
 * `quorate member replace --all-groups`: replaces a host in every local group that lists it. The command keeps no state of its own,
 * so repeating it continues where it was interrupted.
 */
import type { WantedMemberChange } from "../../server/http/members/protocol.js";
import { unreachable } from "../calls/call-failure.js";
import { NodeClient } from "../calls/node-client.js";
import { CommandFailure, type ExitCode, usage } from "../failure.js";
import { printableJson } from "../output/table.js";
import { jsonOf, type Report, renderOutcome, renderReport } from "./all-groups-view.js";
import { type Evacuation, GroupReplacement, notChanged, type Outcome, type RunChange } from "./group-replacement.js";
import { checkedHost, type HostSurvey, SpareHosts } from "./new-hosts.js";
import type { MemberSettings } from "./settings.js";
import type { Output } from "./view.js";

/** Each change can send a snapshot to the new host. */
const CONCURRENCY = 4;
/** The second pass is for groups that were created during the first. A busy service could keep further passes going forever. */
const PASSES = 2;

type Replacement = Extract<WantedMemberChange, { readonly kind: "replace" }>;
type Groups = HostSurvey["groups"];

export async function replaceInAllGroups(
  settings: MemberSettings,
  { remove, add }: Replacement,
  { print, redraw }: Output,
  run: RunChange,
  nowMs: () => number,
): Promise<ExitCode> {
  const [[old], [given]] = [remove, add];
  if (settings.group !== undefined) throw usage("--all-groups and --group are both set: remove one of them");
  if (old === undefined || remove.length > 1 || add.length > 1)
    throw usage("--all-groups replaces one host at a time: pass one name in --remove, and at most one address in --add");
  let survey = await surveyHost(settings);
  if (survey.placement !== undefined)
    throw new CommandFailure(`this cluster places its groups itself: run quorate member retire ${old} instead`);
  const evacuation = { settings, old, given: given && checkedHost(survey, given, old), lost: new Set<string>(), run, nowMs };
  if (listing(survey, old).length === 0 && !survey.status.members.some(({ name }) => name === old))
    throw new CommandFailure(`${old} is not a host, and no local group lists it: run quorate status to see the names`);
  const passes = new Passes(evacuation, settings.json === true ? () => {} : (redraw ?? print));
  const show = (report: Report): ExitCode => {
    if (settings.json !== true) redraw?.("");
    const json = jsonOf(report);
    for (const line of settings.json === true ? [printableJson(json)] : renderReport(report)) print(line);
    return json.failed.length === 0 ? 0 : 1;
  };
  try {
    for (let pass = 0; pass < PASSES && passes.pendingIn(survey).length > 0; pass += 1) {
      await passes.run(survey);
      survey = await surveyHost(settings);
    }
  } catch (error) {
    show(passes.report(null));
    throw error;
  }
  passes.conclude(survey);
  return show(passes.report(survey));
}

function listing({ groups }: HostSurvey, host: string): Groups {
  return groups.filter(({ voters, learners = [] }) => voters.includes(host) || learners.includes(host));
}

class Passes {
  readonly #evacuation: Evacuation;
  readonly #progress: (line: string) => void;
  /** The latest outcome for each group name. */
  readonly #outcomes = new Map<string, Outcome>();
  #total = 0;

  constructor(evacuation: Evacuation, progress: (line: string) => void) {
    this.#evacuation = evacuation;
    this.#progress = progress;
  }

  /** The local groups that are worth an attempt. A name that was already changed is among them if it has been reused. */
  pendingIn(survey: HostSurvey): Groups {
    return listing(survey, this.#evacuation.old).filter(
      ({ name, state }) => state !== "joining" && this.#outcomes.get(name)?.kind !== "not changed",
    );
  }

  async run(survey: HostSurvey): Promise<void> {
    const spares = new SpareHosts(survey);
    const queue = this.#begin(survey).values();
    const work = async (): Promise<void> => {
      for (const { name, failure } of queue)
        this.#record(
          name,
          failure === null
            ? await new GroupReplacement(this.#evacuation, name, spares).run()
            : notChanged(`stopped on this host (${failure}): run the command on another member`),
        );
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
  }

  /** Brings the outcomes in line with the last survey. */
  conclude(survey: HostSurvey): void {
    const { old } = this.#evacuation;
    for (const { name } of this.#begin(survey))
      this.#record(name, notChanged(`created or changed while this command ran, with ${old} as a member: repeat the command`));
    // A change can complete after its timeout, and the same command on another member can succeed where this one failed.
    const remaining = new Set(listing(survey, old).map(({ name }) => name));
    for (const { name, voters } of survey.groups)
      if (this.#outcomes.get(name)?.kind === "not changed" && voters.length > 0 && !remaining.has(name))
        this.#record(name, { kind: "changed", how: "meanwhile" });
  }

  /** Returns the pending groups, and adds them to the total. */
  #begin(survey: HostSurvey): Groups {
    const pending = this.pendingIn(survey);
    if (this.#total > 0 && pending.length > 0)
      this.#progress(`found ${this.#evacuation.old} in ${pending.length} more ${pending.length === 1 ? "group" : "groups"}`);
    for (const { name } of pending) this.#outcomes.delete(name);
    this.#total = this.#outcomes.size + pending.length;
    return pending;
  }

  #record(name: string, outcome: Outcome): void {
    this.#outcomes.set(name, outcome);
    this.#progress(`[${this.#outcomes.size}/${this.#total}] ${name}: ${renderOutcome(outcome, this.#evacuation.old)}`);
  }

  /** `survey` is null if the host has stopped responding. */
  report(survey: HostSurvey | null): Report {
    const { old, given } = this.#evacuation;
    const listed = survey === null ? [] : listing(survey, old);
    const unknown = survey?.groups.filter(({ name, voters }) => voters.length === 0 && !this.#outcomes.has(name)) ?? [];
    return {
      old,
      given: given?.name,
      outcomes: [...this.#outcomes].map(([name, outcome]) => ({ name, ...outcome })),
      elsewhere: listed.filter(({ state }) => state === "joining").map(({ name }) => name),
      unknown: unknown.map(({ name }) => name),
    };
  }
}

/** Describes the host, with the voters of all groups, wherever they run. */
async function surveyHost(settings: MemberSettings): Promise<HostSurvey> {
  const { group: _group, ...host } = settings;
  const description = await NodeClient.find(host, "http")
    .then((node) => node?.survey(settings.timeoutMs))
    .catch((error: unknown) => {
      throw unreachable(error, settings.directory);
    });
  if (description?.groups === undefined)
    throw usage("only a host has groups: remove --all-groups, or pass the directory of a host with --data");
  return { status: description.status, groups: description.groups, placement: description.placement };
}
