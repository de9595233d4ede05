/**
 * `quorate member replace --all-groups`: replaces a host in every local group that lists it. The command keeps no state of its own,
 * so repeating it continues where it was interrupted.
 */
import { RaftError } from "@quorate/raft";
import type { WantedMemberChange } from "../../server/http/members/protocol.js";
import { describeCallFailure } from "../calls/call-failure.js";
import { noEndpoint } from "../calls/channels.js";
import { NodeClient } from "../calls/node-client.js";
import { CommandFailure, type ExitCode, usage } from "../failure.js";
import { groupNames, namesByProblem } from "../output/group-problems.js";
import { printable, printableJson } from "../output/table.js";
import { checkedHost, type HostSurvey, type NewHost, SpareHosts } from "./new-hosts.js";
import { nodeRequests } from "./node-requests.js";
import type { MemberRequests } from "./requests.js";
import type { MemberSettings } from "./settings.js";

/** Each change can send a snapshot to the new host. */
const CONCURRENCY = 4;
/** The second pass is for groups that were created during the first. A busy service could keep further passes going forever. */
const PASSES = 2;

type Replacement = Extract<WantedMemberChange, { readonly kind: "replace" }>;
/** Rejects with a CommandFailure if the change is not made. */
type RunChange = (change: WantedMemberChange, requests: MemberRequests) => Promise<unknown>;
type Output = { readonly print: (line: string) => void; readonly redraw: ((line: string) => void) | null };
type Groups = HostSurvey["groups"];
/** `to` is missing if an earlier run had already chosen the host. A group is skipped if it was removed or has moved away. */
type Outcome =
  | { readonly kind: "changed"; readonly to?: string }
  | { readonly kind: "not changed"; readonly problem: string }
  | { readonly kind: "skipped" };

const notChanged = (problem: string): Outcome => ({ kind: "not changed", problem });

export async function replaceInAllGroups(
  settings: MemberSettings,
  { remove, add }: Replacement,
  output: Output,
  run: RunChange,
): Promise<ExitCode> {
  const [[old], [given]] = [remove, add];
  if (settings.group !== undefined) throw usage("--all-groups and --group are both set: remove one of them");
  if (old === undefined || remove.length > 1 || add.length > 1)
    throw usage("--all-groups replaces one host at a time: pass one name in --remove, and at most one address in --add");
  let survey = await surveyHost(settings);
  const evacuation = new Evacuation(settings, old, given && checkedHost(survey, given, old), output, run);
  if (listing(survey, old).length === 0 && !survey.status.members.some(({ name }) => name === old))
    throw new CommandFailure(printable(`${old} is not a host, and no local group lists it: run quorate status to see the names`));
  try {
    for (let pass = 0; pass < PASSES && evacuation.pendingIn(survey).length > 0; pass += 1) {
      await evacuation.pass(survey);
      survey = await surveyHost(settings);
    }
  } catch (error) {
    evacuation.report(survey, []);
    throw error;
  }
  return evacuation.report(survey, evacuation.pendingIn(survey));
}

function listing({ groups }: HostSurvey, host: string): Groups {
  return groups.filter(({ voters, learners = [] }) => voters.includes(host) || learners.includes(host));
}

class Evacuation {
  readonly #settings: MemberSettings;
  readonly #old: string;
  /** The host in `--add`. Without it, each group gets a spare host. */
  readonly #given: NewHost | undefined;
  readonly #output: Output;
  readonly #run: RunChange;
  /** The latest outcome for each group name. */
  readonly #outcomes = new Map<string, Outcome>();
  /** New hosts that disconnected. Every further group would wait for them until the timeout. */
  readonly #lost = new Set<string>();

  constructor(settings: MemberSettings, old: string, given: NewHost | undefined, output: Output, run: RunChange) {
    this.#settings = settings;
    this.#old = old;
    this.#given = given;
    this.#output = settings.json === true ? { ...output, redraw: () => {} } : output;
    this.#run = run;
  }

  /** The local groups that are worth an attempt. A name that was already changed is among them if it has been reused. */
  pendingIn(survey: HostSurvey): Groups {
    return listing(survey, this.#old).filter(
      ({ name, state }) => state !== "joining" && this.#outcomes.get(name)?.kind !== "not changed",
    );
  }

  async pass(survey: HostSurvey): Promise<void> {
    const { redraw, print } = this.#output;
    const pending = this.pendingIn(survey);
    const spares = new SpareHosts(survey);
    for (const { name } of pending) this.#outcomes.delete(name);
    const total = this.#outcomes.size + pending.length;
    const queue = pending.values();
    const work = async (): Promise<void> => {
      for (const { name, failure } of queue) {
        const outcome =
          failure === null
            ? await this.#replaceIn(name, spares)
            : notChanged(`stopped on this host (${failure}): run the command on another member`);
        this.#outcomes.set(name, outcome);
        (redraw ?? print)(`[${this.#outcomes.size}/${total}] ${name}: ${outcome.kind}`);
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    redraw?.("");
  }

  async #replaceIn(group: string, spares: SpareHosts): Promise<Outcome> {
    const { directory = "", timeoutMs } = this.#settings;
    const old = this.#old;
    let added = this.#given;
    if (added !== undefined && this.#lost.has(added.name))
      return notChanged(`not attempted, because ${added.name} is no longer connected: start it, and repeat the command`);
    const node = new NodeClient(directory, group);
    const requests = nodeRequests(node, directory, false);
    let wasRemoved = false;
    const change: MemberRequests["change"] = async (...request) => {
      const end = await requests.change(...request);
      wasRemoved ||= "error" in end && end.error instanceof RaftError && end.error.reason === "groupNotFound";
      return end;
    };
    const run = (wanted: WantedMemberChange): Promise<unknown> => this.#run(wanted, { ...requests, change });
    try {
      if ((await node.describe(timeoutMs)).status.state === "joining") return { kind: "skipped" };
      // An interrupted run leaves its changes in progress.
      await run({ kind: "wait" });
      const { members } = (await node.describe(timeoutMs)).status;
      const leaving = members.find(({ name }) => name === old);
      if (leaving === undefined) return { kind: "changed" };
      added ??= spares.take([...members.map(({ name }) => name), ...this.#lost]);
      if (added === undefined)
        return notChanged(
          `every host that is up is already a member: start or add a host and repeat the command, or accept one replica fewer with quorate member remove ${old} --group NAME`,
        );
      const to = added.name;
      const coming = members.find(({ name }) => name === to);
      if (leaving.voter && coming !== undefined)
        return notChanged(
          `${to} is already a member: ${coming.voter ? "" : "remove that learner, or "}repeat the command without --add`,
        );
      // A learner is replaced by a learner, so that the quorum stays the same.
      if (!leaving.voter && coming === undefined) await run({ kind: "add", members: [added], learner: true });
      await run(leaving.voter ? { kind: "replace", remove: [old], add: [added] } : { kind: "remove", names: [old] });
      return { kind: "changed", to };
    } catch (error) {
      const after = await node.describe(timeoutMs).catch((failure: Error) => failure);
      // The host rejects the name of a removed group. If the name has been reused, the next survey finds the new group.
      if (wasRemoved || (after instanceof RaftError && after.code === "invalidArgument")) return { kind: "skipped" };
      // The same command on another member was faster.
      if (!(after instanceof Error) && after.status.state === "running" && after.status.members.every(({ name }) => name !== old))
        return { kind: "changed" };
      for (const { name, connected } of after instanceof Error ? [] : after.status.peers)
        if (name === added?.name && !connected) this.#lost.add(name);
      return notChanged(error instanceof CommandFailure ? error.message : describeCallFailure(error));
    }
  }

  /** `late` has the local groups that still list the old host after the last pass, without a failed attempt. */
  report(survey: HostSurvey, late: Groups): ExitCode {
    const old = this.#old;
    for (const { name } of late)
      this.#outcomes.set(
        name,
        notChanged(`created or changed while this command ran, with ${old} as a member: repeat the command`),
      );
    const outcomes = [...this.#outcomes].map(([name, outcome]) => ({ name, ...outcome }));
    const changed = outcomes.filter((outcome) => outcome.kind === "changed");
    const failed = outcomes.filter((outcome) => outcome.kind === "not changed").map(({ name, problem }) => ({ name, problem }));
    const elsewhere = listing(survey, old).flatMap(({ name, state }) => (state === "joining" ? [name] : []));
    const count = `in ${changed.length} of ${changed.length + failed.length} local groups`;
    const summary = [
      this.#given === undefined
        ? `replaced ${old} ${count}${destinations(changed.flatMap(({ to }) => to ?? []))}`
        : `replaced ${old} with ${this.#given.name} ${count}`,
      ...[...namesByProblem(failed)].map(([problem, names]) => `could not change ${groupNames(names.toSorted())}: ${problem}`),
    ];
    if (elsewhere.length > 0)
      summary.push(
        `${old} also votes in ${groupNames(elsewhere, 5)}, which this host does not run: repeat the command on their members (see quorate status)`,
      );
    const json = { changed: changed.map(({ name }) => name), failed, elsewhere };
    for (const line of this.#settings.json === true ? [printableJson(json)] : summary) this.#output.print(line);
    return failed.length === 0 ? 0 : 1;
  }
}

function destinations(hosts: readonly string[]): string {
  const shares = [...new Set(hosts)].sort().map((host) => `${hosts.filter((each) => each === host).length} to ${host}`);
  return shares.length === 0 ? "" : ` (moved ${shares.join(", ")})`;
}

/** Describes the host, with the voters of all groups, wherever they run. */
export async function surveyHost(settings: MemberSettings): Promise<HostSurvey> {
  const { group: _group, ...host } = settings;
  const description = await NodeClient.find(host, "http")
    .then((node) => node?.survey(settings.timeoutMs))
    .catch((error: unknown) => {
      throw noEndpoint(settings, `${settings.directory}: ${describeCallFailure(error)}`);
    });
  if (description?.groups === undefined)
    throw usage("only a host has groups: remove --all-groups, or pass the directory of a host with --data");
  return { status: description.status, groups: description.groups };
}
