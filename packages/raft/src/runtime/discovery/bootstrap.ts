/**
 * Chooses the ID and the initial voters of a new cluster, with single-decree Paxos (Lamport, "Paxos Made Simple").
 *
 * A quorum is *every* replica that the proposer has discovered, and at least `expect` of them. Any two quorums therefore intersect,
 * unless discovery shows two disjoint groups of that size, which no protocol can survive. Paxos is needed because discovery
 * results differ between replicas, and because a replica can be replaced halfway: a later ballot then completes the choice without
 * it. A replica that already belongs to a cluster refuses both phases.
 *
 * A ballot needs a response from every discovered address, and leaves out only replicas with another `clusterToken`. A replica
 * that has seen a cluster does not bootstrap until it restarts, and one with data never does.
 *
 * A later ballot completes an earlier proposal even if one of its voters is gone. The remaining majority starts, and the policy
 * replaces the missing voter. If a majority of the proposed voters is gone, which takes only one replica with `expect: 2` or
 * `voters: 1`, they might have acknowledged writes. The remaining replicas then wait, as after any loss of a majority.
 */
import { hexadecimal } from "../cluster-id.js";
import type { Random } from "../ports.js";
import { call, type Task, together } from "../task.js";
import {
  type AcceptorState,
  type Ballot,
  type ClusterSeed,
  type Contact,
  idOf,
  MAX_INITIAL_VOTERS,
  type ProbeRequest,
  type ProbeResponse,
  type Proposal,
} from "./probe.js";

export type BootstrapStep = Pick<ProbeRequest, "prepare" | "accept">;

/** Null if the probe failed. `"foreign"` if the replica has another `clusterToken`, and so has no part in this cluster. */
export type StepResult = ProbeResponse | "foreign" | null;

export const UNPROMISED: AcceptorState = { promised: null, accepted: null };

/** The acceptor. The returned state must be durable before the response is sent. */
export function afterStep(state: AcceptorState, { prepare, accept }: BootstrapStep): AcceptorState {
  const ballot = accept?.ballot ?? prepare;
  if (ballot === null || compare(ballot, state.promised) < 0) return state;
  return { promised: ballot, accepted: accept ?? state.accepted };
}

function compare(one: Ballot | null, other: Ballot | null): number {
  const rounds = (one?.round ?? 0) - (other?.round ?? 0);
  if (rounds !== 0 || one?.proposer === other?.proposer) return rounds;
  return (one?.proposer ?? "") < (other?.proposer ?? "") ? -1 : 1;
}

export interface ProposerParts {
  readonly name: string;
  readonly expect: number;
  readonly voters: number;
  readonly random: Random;
  /** Sends a step to one address. */
  readonly ask: (address: string, step: BootstrapStep, done: (response: StepResult) => void) => void;
}

type AcceptorResponse = ProbeResponse & { readonly acceptor: AcceptorState };

export class Proposer {
  readonly #parts: ProposerParts;
  #round: number;

  /** `promised` is this replica's own durable promise. The proposer is in each of its quorums, so no ballot is used twice. */
  constructor(parts: ProposerParts, promised: Ballot | null) {
    this.#parts = parts;
    this.#round = promised?.round ?? 0;
  }

  /** Runs one ballot among the replicas at these addresses. Returns the chosen cluster, or null if the ballot failed. */
  *propose(addresses: readonly string[]): Task<ClusterSeed | null> {
    const { name, expect } = this.#parts;
    this.#round += 1;
    const ballot = { round: this.#round, proposer: name };

    const promises = yield* this.#askAll(addresses, ballot, { prepare: ballot, accept: null });
    if (promises === null) return null;
    const quorum = distinct(promises.map(({ from }) => from));
    if (quorum.length < expect || !quorum.some((replica) => replica.name === name)) return null;

    const cluster = latestAccepted(promises)?.cluster ?? this.#newCluster(quorum);
    const acceptances = yield* this.#askAll(addresses, ballot, { prepare: null, accept: { ballot, cluster } });
    // A replica that was replaced between the phases has the same address, but has promised nothing.
    const isSameQuorum =
      acceptances?.length === promises.length && acceptances.every(({ from }, index) => from.name === promises[index]?.from.name);
    return isSameQuorum ? cluster : null;
  }

  /** Returns null unless every address has responded, and is foreign or holds this ballot as its promise. */
  *#askAll(addresses: readonly string[], ballot: Ballot, step: BootstrapStep): Task<readonly AcceptorResponse[] | null> {
    const { ask } = this.#parts;
    const askOne = (address: string) => () => call<StepResult>((done) => ask(address, step, (got) => done(null, got)));
    const responses = (yield* together(addresses.map(askOne))).filter((response) => response !== "foreign");
    const acceptors = responses.filter((response): response is AcceptorResponse => (response?.acceptor ?? null) !== null);
    this.#round = Math.max(this.#round, ...acceptors.map(({ acceptor }) => acceptor.promised?.round ?? 0));
    const agreeing = acceptors.filter(({ acceptor }) => compare(acceptor.promised, ballot) === 0);
    return agreeing.length === responses.length ? agreeing : null;
  }

  #newCluster(quorum: readonly Contact[]): ClusterSeed {
    const { random, voters } = this.#parts;
    const id = hexadecimal(Uint8Array.from({ length: 16 }, () => random.nextUint32()));
    return { id, initialVoters: quorum.slice(0, Math.min(voters, MAX_INITIAL_VOTERS)), soleInitialMember: null };
  }
}

/** An earlier proposal may have been chosen, so the latest one that any acceptor knows must be proposed again. */
function latestAccepted(promises: readonly AcceptorResponse[]): Proposal | undefined {
  const accepted = promises.flatMap(({ acceptor }) => acceptor.accepted ?? []);
  return accepted.toSorted((one, other) => compare(one.ballot, other.ballot)).at(-1);
}

/** Sorted by name. One replica can be discovered at several addresses, and must count once. */
export function distinct(replicas: readonly Contact[]): readonly Contact[] {
  const byId = new Map(
    replicas.map(({ name, incarnation, address }) => [idOf({ name, incarnation }), { name, incarnation, address }]),
  );
  return [...byId.values()].sort((one, other) => (one.name < other.name ? -1 : 1));
}
