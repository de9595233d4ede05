/**
 * `quorate member replace --all-groups`: replaces a host in every local group that lists it. The command keeps no state of its own,
 * so repeating it continues where it was interrupted.
 */
import type { NodeStatus } from "@quorate/raft";
import type { Description } from "@quorate/raft/internal";
import type { WantedMemberChange } from "../../server/http/members/protocol.js";
import { describeCallFailure } from "../calls/call-failure.js";
import { noEndpoint } from "../calls/channels.js";
import { NodeClient } from "../calls/node-client.js";
import { CommandFailure, type ExitCode, usage } from "../failure.js";
import { type GroupProblem, groupNames, namesByProblem } from "../output/group-problems.js";
import { printable, printableJson } from "../output/table.js";
import { nodeRequests } from "./node-requests.js";
import type { MemberRequests } from "./requests.js";
import type { MemberSettings } from "./settings.js";

/** Each change can send a snapshot to the new host. */
const CONCURRENCY = 4;

type Replacement = Extract<WantedMemberChange, { readonly kind: "replace" }>;
/** Rejects with a CommandFailure if the change is not made. */
type RunChange = (change: WantedMemberChange, requests: MemberRequests) => Promise<unknown>;
type Output = { readonly print: (line: string) => void; readonly redraw: ((line: string) => void) | null };

export async function replaceInAllGroups(
  settings: MemberSettings,
  { remove, add }: Replacement,
  output: Output,
  run: RunChange,
): Promise<ExitCode> {
  const { directory = "", timeoutMs, json = false } = settings;
  const [[old], [given]] = [remove, add];
  if (settings.group !== undefined) throw usage("--all-groups and --group are both set: remove one of them");
  if (old === undefined || given === undefined || remove.length + add.length > 2)
    throw usage("--all-groups replaces one host at a time: pass one name in --remove, and one address in --add");
  const { status, groups } = await describeHost(settings);
  const added = { ...given, name: newHostIn(status, given, old) };
  const listing = groups.filter(({ voters, learners = [] }) => voters.includes(old) || learners.includes(old));
  if (listing.length === 0 && !status.members.some(({ name }) => name === old))
    throw new CommandFailure(printable(`${old} is not a host, and no local group lists it: run quorate status to see the names`));
  const local = listing.filter(({ state }) => state !== "joining");
  const elsewhere = listing.filter(({ state }) => state === "joining").map(({ name }) => name);

  let isNewHostLost = false;
  /** Returns why the group was not changed, or null. */
  async function replaceIn({ name, failure }: (typeof local)[number]): Promise<string | null> {
    if (failure !== null) return `stopped on this host (${failure}): run the command on another member`;
    if (isNewHostLost) return `not attempted, because ${added.name} is no longer connected: start it, and repeat the command`;
    const node = new NodeClient(directory, name);
    const requests = nodeRequests(node, directory, false);
    try {
      // An interrupted run leaves its changes in progress.
      await run({ kind: "wait" }, requests);
      const { members } = (await node.describe(timeoutMs)).status;
      const [leaving, coming] = [old, added.name].map((host) => members.find((member) => member.name === host));
      if (leaving === undefined) return null;
      if (leaving.voter && coming !== undefined)
        return `${added.name} is already a member: ${coming.voter ? "" : "remove that learner, or "}repeat the command with another host in --add`;
      // A learner is replaced by a learner, so that the quorum stays the same.
      if (!leaving.voter && coming === undefined) await run({ kind: "add", members: [added], learner: true }, requests);
      await run(leaving.voter ? { kind: "replace", remove, add: [added] } : { kind: "remove", names: remove }, requests);
      return null;
    } catch (error) {
      const after = await node.describe(timeoutMs).catch(() => null);
      isNewHostLost ||= after?.status.peers.some((peer) => peer.name === added.name && !peer.connected) === true;
      return error instanceof CommandFailure ? error.message : describeCallFailure(error);
    }
  }

  const changed: string[] = [];
  const failed: GroupProblem[] = [];
  const queue = local.values();
  const work = async (): Promise<void> => {
    for (const group of queue) {
      const problem = await replaceIn(group);
      if (problem === null) changed.push(group.name);
      else failed.push({ name: group.name, problem });
      const outcome = problem === null ? "changed" : "not changed";
      if (!json) (output.redraw ?? output.print)(`[${changed.length + failed.length}/${local.length}] ${group.name}: ${outcome}`);
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
  if (!json) output.redraw?.("");
  const summary = [
    `replaced ${old} with ${added.name} in ${changed.length} of ${local.length} local groups`,
    ...[...namesByProblem(failed)].map(([problem, names]) => `could not change ${groupNames(names.toSorted())}: ${problem}`),
    ...(elsewhere.length === 0
      ? []
      : [
          `${old} also votes in ${groupNames(elsewhere, 5)}, which this host does not run: repeat the command on their members (see quorate status)`,
        ]),
  ];
  for (const line of json ? [printableJson({ changed, failed, elsewhere })] : summary) output.print(line);
  return failed.length === 0 ? 0 : 1;
}

async function describeHost(settings: MemberSettings): Promise<Required<Pick<Description, "groups" | "status">>> {
  const description = await NodeClient.find(settings, "http")
    .then((node) => node?.survey(settings.timeoutMs))
    .catch((error: unknown) => {
      throw noEndpoint(settings, `${settings.directory}: ${describeCallFailure(error)}`);
    });
  if (description?.groups === undefined)
    throw usage("only a host has groups: remove --all-groups, or pass the directory of a host with --data");
  return { status: description.status, groups: description.groups };
}

/** Returns the new host's name. A mistake here would leave every group waiting for a member that never comes. */
function newHostIn({ members, peers }: NodeStatus, { name, address }: Replacement["add"][number], old: string): string {
  const host = members.find((member) => member.address === address && member.name === (name ?? member.name));
  const refuse = (message: string): CommandFailure => new CommandFailure(printable(message));
  if (host === undefined)
    throw refuse(
      `there is no host ${name === undefined ? "" : `${name} `}at ${address}: use an address from quorate member list, or first run quorate member add`,
    );
  if (host.name === old) throw refuse(`${address} is the address of ${old} itself: pass another host in --add`);
  if (peers.some((peer) => peer.name === host.name && !peer.connected))
    throw refuse(`${host.name} is not connected: start it first`);
  return host.name;
}
