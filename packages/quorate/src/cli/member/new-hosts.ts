/** Chooses the host that each group moves to in `quorate member replace --all-groups`. */
import type { Description } from "@quorate/raft/internal";
import { isUp } from "../../api/cluster/safety.js";
import type { WantedMemberChange } from "../../server/http/members/protocol.js";
import { CommandFailure } from "../failure.js";

export type HostSurvey = Required<Pick<Description, "groups" | "status">> & Pick<Description, "placement">;
type GivenHost = Extract<WantedMemberChange, { readonly kind: "replace" }>["add"][number];
export type NewHost = GivenHost & { readonly name: string };

/** Checks the host in `--add`. A mistake here would leave every group waiting for a member that never comes. */
export function checkedHost({ status: { members, peers } }: HostSurvey, given: GivenHost, old: string): NewHost {
  const { name, address } = given;
  const host = members.find((member) => member.address === address && member.name === (name ?? member.name));
  if (host === undefined)
    throw new CommandFailure(
      `there is no host ${name === undefined ? "" : `${name} `}at ${address}: use an address from quorate member list, or first run quorate member add`,
    );
  if (host.name === old) throw new CommandFailure(`${address} is the address of ${old} itself: pass another host in --add`);
  if (peers.some((peer) => peer.name === host.name && !peer.connected))
    throw new CommandFailure(`${host.name} is not connected: start it first`);
  return { ...given, name: host.name };
}

/** The hosts that are up, with their numbers of replicas. Only the voters are known of a group that runs elsewhere. */
export class SpareHosts {
  readonly #hosts: readonly { readonly host: NewHost; replicas: number }[];

  constructor({ status, groups }: HostSurvey) {
    this.#hosts = status.members
      .filter(({ name }) => isUp(status, name) && status.configuration.staged?.remove.includes(name) !== true)
      .map(({ name, address }) => ({
        host: { name, address },
        replicas: groups.filter(({ voters, learners = [] }) => voters.includes(name) || learners.includes(name)).length,
      }));
  }

  /** Returns the host with the fewest replicas, and counts the new replica at once, so that concurrent changes spread out. */
  take(excluded: readonly string[]): NewHost | undefined {
    const [least] = this.#hosts.filter(({ host }) => !excluded.includes(host.name)).sort((a, b) => a.replicas - b.replicas);
    if (least !== undefined) least.replicas += 1;
    return least?.host;
  }
}
