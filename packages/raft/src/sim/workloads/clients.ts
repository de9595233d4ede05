/**
 * The clients of a simulated cluster. Each sends one request at a time to a node of its choice, through the functions behind the
 * public promise API (runtime/group/requests.ts). If the node dies, the client never learns the outcome.
 *
 * The clients check these guarantees as they go (docs/internals/invariants.md):
 * - Linearizability: each operation has one position in the log, which determines its result. An operation that starts after
 *   another has returned observes a state at least as recent.
 * - True refusals: a request that was refused as "not executed" is never executed.
 * - Current code: a member whose code is older than the state serves no read.
 * - Everything settles: a running node settles every request by its deadline.
 */

import type { Operation } from "../../check/index.js";
import type { Index, Micros, Term } from "../../core/types.js";
import { EXECUTOR } from "../../runtime/api/executor.js";
import { crc32c } from "../../runtime/crc32c.js";
import type { SettleProposal } from "../../runtime/group/proposals/proposal.js";
import { submitProposal, submitRead } from "../../runtime/group/requests.js";
import { submitWaitingQuery } from "../../runtime/group/waiting-reads.js";
import type { NodeHost, ProposeResult, RaftError, StateMachine } from "../../runtime/index.js";
import type { ApplyOrderChecker, CheckedMachine } from "../checks/apply-order-checker.js";
import { isOutdated } from "../checks/checked-executor.js";
import { numbered } from "../checks/numbering.js";
import type { PlannedClients } from "../plans/plan.js";
import { SeededRandom } from "../ports/random.js";
import type { Scheduler } from "../ports/scheduler.js";
import type { Coverage } from "../reports/coverage.js";
import { operationText } from "../reports/evidence.js";
import { SessionClient, type SessionWrite } from "./session-client.js";
import type { ClientOperation, ClientView, ReadOperation, Workload, WriteOperation } from "./workload.js";

/** A node that a client can talk to, until its process ends. */
export interface ReachableNode<Machine extends StateMachine> {
  readonly name: string;
  readonly host: NodeHost<CheckedMachine<Machine>>;
  /** Which of the workload's definitions the process runs. Default 0. */
  readonly deployed?: number;
  readonly isPaused: () => boolean;
  /** True once the process has exited and will never respond. */
  readonly isOver: () => boolean;
}

/** What the simulated clients need. */
export interface ClientsOptions<Machine extends StateMachine, State> {
  readonly seed: number;
  readonly plan: PlannedClients;
  readonly workload: Workload<Machine, State>;
  readonly scheduler: Scheduler;
  readonly applyOrder: ApplyOrderChecker<Machine>;
  readonly coverage: Coverage;
  /** Fails the run with this message. */
  readonly complain: (text: string) => never;
  /** True if no node's clock jumps. */
  readonly clocksAreFair: boolean;
  /** The nodes that clients can currently reach. */
  readonly reachableNodes: () => readonly ReachableNode<Machine>[];
}

interface Client<Machine extends StateMachine> {
  readonly number: number;
  /** Set if the client writes in a session. */
  readonly session: SessionClient<Machine> | null;
  readonly random: SeededRandom;
  /** The reachable node that the client used last, and the log index of its latest acknowledged write. */
  nodeIndex: number;
  lastIndex: Index;
  /** The operation to retry next, because it was refused or its outcome is unknown. */
  retry: ClientOperation<Machine> | null;
  /** A process may have only one operation in flight, so a client gets a new process number after an unknown outcome. */
  process: number;
}

interface PendingRequest<Machine extends StateMachine> {
  readonly node: ReachableNode<Machine>;
  expiresAt: Micros;
  /** The request was past its deadline at the last check. */
  late: boolean;
  /** The client has timed out, but the node must still settle the request. */
  timedOut: boolean;
  readonly onNoResponse: () => void;
}

/** What a read returned, and how many commands the state contained. */
interface ReadResponse {
  readonly position: number;
  readonly appliedIndex: Index;
  readonly output: unknown;
}

interface ObservedRead<Machine> {
  readonly position: number;
  readonly query: (machine: Machine) => unknown;
  readonly output: string;
  readonly describe: () => string;
}

const SWEEP_MICROS = 500_000;
/** The longest that a client stays idle. It must return before the liveness deadline, even if all clients are idle at once. */
const MAX_IDLE_MICROS = 3_000_000;

export class Clients<Machine extends StateMachine, State> {
  readonly #options: ClientsOptions<Machine, State>;
  readonly #clients: Client<Machine>[];
  readonly #pending = new Set<PendingRequest<Machine>>();
  readonly history: Operation[] = [];
  readonly #reads: ObservedRead<Machine>[] = [];
  /** The operation whose client has seen each index. */
  readonly #revealed = new Map<number, number>();
  /** Checksums of the commands that clients sent, by operation number. */
  readonly #commandDigests = new Map<number, number>();
  readonly #notExecuted = new Set<number>();
  readonly #unknown = new Set<number>();
  /** The index of each operation that was acknowledged. */
  readonly acknowledged = new Map<number, Index>();
  #operations = 0;
  #processes = 0;
  #active = false;
  /** Incremented whenever the clients start or resume, which invalidates the operations scheduled before. */
  #generation = 0;
  #sweeping = false;
  /** The highest number of commands that any response so far has reflected. */
  #observedPosition = 0;
  writes = 0;
  reads = 0;

  constructor(options: ClientsOptions<Machine, State>) {
    this.#options = options;
    const { plan, seed, applyOrder, complain } = options;
    this.#clients = Array.from({ length: plan.count }, (_, number) => {
      const random = new SeededRandom(seed, 5000 + number);
      const client: Client<Machine> = {
        number,
        session: this.#createSession(number, random, () => client),
        random,
        nodeIndex: number,
        lastIndex: 0,
        retry: null,
        process: this.#newProcess(),
      };
      return client;
    });
    applyOrder.onFirst = (operation) => {
      const digest = this.#commandDigests.get(operation);
      if (digest === undefined) complain(`${applyOrder.blame(operation)} was applied, but no client requested it`);
      if (this.#notExecuted.has(operation))
        complain(`${applyOrder.blame(operation)} was applied, but a client was told that it was not executed`);
    };
  }

  /** Starts the clients, or lets them continue. */
  begin(): void {
    if (this.#active) return;
    this.#active = true;
    this.#generation += 1;
    const { scheduler, plan } = this.#options;
    for (const client of this.#clients)
      scheduler.schedule(client.random.between(plan.pauseLow, plan.pauseHigh), () =>
        this.#startOperation(client, this.#generation),
      );
    if (!this.#sweeping) this.#sweep();
  }

  /** Stops issuing requests. Requests in flight still complete. */
  pause(): void {
    this.#active = false;
    for (const { session } of this.#clients) session?.goIdle();
  }

  /** True while any client is waiting for a response. */
  get busy(): boolean {
    return this.#pending.size > 0 || this.#clients.some(({ session }) => session?.busy === true);
  }

  /** Called when a node's process has exited and will never respond. */
  nodeGone(host: NodeHost<CheckedMachine<Machine>>): void {
    for (const pending of [...this.#pending]) {
      if (pending.node.host !== host) continue;
      this.#pending.delete(pending);
      if (!pending.timedOut) pending.onNoResponse();
    }
  }

  /** Proposes a command for the workload's `program`. It is checked like a client's command. */
  proposeForProgram(
    host: NodeHost<CheckedMachine<Machine>>,
    command: Uint8Array,
    settle: (result: Uint8Array | null) => void,
    onlyInTerm?: Term,
  ): void {
    this.#operations += 1;
    const number = this.#operations;
    const bytes = numbered(number, command);
    this.#commandDigests.set(number, crc32c(bytes));
    const done = (error: RaftError | null, result: ProposeResult | null): void => {
      if (error?.outcome === "not-executed") this.#recordRefusal(number, error.message);
      settle(result?.result ?? null);
    };
    submitProposal(host, bytes, this.#options.plan.timeoutMs, done, "", onlyInTerm);
  }

  #recordRefusal(number: number, reason: string): void {
    const { applyOrder, complain } = this.#options;
    this.#notExecuted.add(number);
    if (applyOrder.positionOf(number) >= 0)
      complain(`${applyOrder.blame(number)} was applied, but a client is told that it was not executed (${reason})`);
  }

  /**
   * At the end of a run, checks every read against the global order, and counts how requests with an unknown outcome turned out.
   */
  check(): void {
    const { applyOrder, coverage, complain } = this.#options;
    for (const operation of this.#unknown)
      coverage.note(applyOrder.positionOf(operation) >= 0 ? "writeUnknownExecuted" : "writeUnknownLost");
    for (const [operation, index] of this.acknowledged) {
      const position = applyOrder.positionOf(operation);
      if (position < 0 || applyOrder.order[position]?.index !== index)
        complain(`${applyOrder.blame(operation)} was acknowledged at index ${index}, but is missing`);
    }
    const reads = [...this.#reads].sort((a, b) => a.position - b.position);
    let next = 0;
    applyOrder.replay((position, machine) => {
      for (; next < reads.length && reads[next]?.position === position; next += 1) {
        const read = reads[next];
        if (read === undefined) continue;
        const output = textOf(read.query(machine));
        if (output !== read.output)
          complain(`${read.describe()} returned ${read.output} after ${position} commands, but the expected result is ${output}`);
      }
    });
    if (next < reads.length) complain("a read saw more commands than any node applied");
  }

  #newProcess(): number {
    this.#processes += 1;
    return this.#processes - 1;
  }

  /** Starts a client's next operation, unless the clients have been paused since `generation`. */
  #startOperation(client: Client<Machine>, generation: number): void {
    if (!this.#active || generation !== this.#generation) return;
    const { scheduler, workload, coverage } = this.#options;
    const scheduleNext = (): void => {
      scheduler.schedule(this.#thinkTime(client), () => this.#startOperation(client, generation));
    };
    const node = this.#pickNode(client);
    if (node === null || client.session?.busy === true) return scheduleNext();
    if (client.lastIndex > 0 && client.random.chance(30)) return this.#readOwnWrite(client, node, scheduleNext);
    this.#operations += 1;
    const { retry } = client;
    client.retry = null;
    if (retry !== null) coverage.note("writeRepeated");
    const operation = retry ?? workload.operation(client.random, this.#viewOf(client, node));
    if ("query" in operation) this.#read(client, node, operation, scheduleNext);
    else if (client.session !== null) this.#writeInSession(client, client.session, node, operation, scheduleNext);
    else this.#write(client, node, operation, this.#operations, scheduleNext);
  }

  #viewOf(client: Client<Machine>, { host, deployed = 0 }: ReachableNode<Machine>): ClientView {
    return { client: client.number, number: this.#operations, deployed, stateVersion: host.executor?.status().stateVersion ?? 0 };
  }

  /** Usually returns the node that the client used last, and sometimes switches to a random one. */
  #pickNode(client: Client<Machine>): ReachableNode<Machine> | null {
    const { reachableNodes, plan } = this.#options;
    const available = reachableNodes();
    if (client.random.chance(plan.restlessPerMille)) client.nodeIndex = client.random.below(1024);
    return available[client.nodeIndex % Math.max(1, available.length)] ?? null;
  }

  #thinkTime({ random, session }: Client<Machine>): Micros {
    const { pauseLow, pauseHigh, sessions } = this.#options.plan;
    if (session !== null && sessions !== null && random.chance(sessions.awayPerMille))
      return random.between(pauseLow, Math.min(2000 * sessions.expireAfterMs, MAX_IDLE_MICROS));
    return random.between(pauseLow, pauseHigh);
  }

  #createSession(number: number, random: SeededRandom, client: () => Client<Machine>): SessionClient<Machine> | null {
    const { plan, scheduler, coverage, complain, clocksAreFair } = this.#options;
    // Plans of earlier versions have no sessions.
    const sessions = plan.sessions ?? null;
    if (sessions === null || number >= sessions.clients) return null;
    return new SessionClient<Machine>({
      plan: sessions,
      timeoutMs: plan.timeoutMs,
      scheduler,
      coverage,
      random,
      complain,
      clocksAreFair,
      pickNode: () => this.#pickNode(client()),
      trackRequest: (node, onNoResponse) => {
        const pending = this.#trackRequest(client(), node, onNoResponse);
        return () => this.#pending.delete(pending) && !pending.timedOut;
      },
    });
  }

  // ---- Writing ----

  #write(
    client: Client<Machine>,
    node: ReachableNode<Machine>,
    write: WriteOperation,
    number: number,
    scheduleNext: () => void,
  ): void {
    const { command, done, refused, unknown } = this.#beginWrite(client, write, number);
    const pending = this.#trackRequest(client, node, () => {
      unknown();
      scheduleNext();
    });
    const settle: SettleProposal = (error, result) => {
      if (!this.#pending.delete(pending) || pending.timedOut) return;
      if (result !== null) done(result);
      else if (error?.outcome === "not-executed") refused(error);
      else unknown();
      scheduleNext();
    };
    // Half of the clients are named callers, which gives each its own fairness queue.
    const caller = client.number % 2 === 0 ? "" : `client ${client.number}`;
    submitProposal(node.host, command, this.#options.plan.timeoutMs, settle, caller, 0, revealsIndex(number));
  }

  /**
   * Writes a burst that starts with this operation. Each operation gets its own process number, because a process has only one
   * operation in flight.
   */
  #writeInSession(
    client: Client<Machine>,
    session: SessionClient<Machine>,
    node: ReachableNode<Machine>,
    first: WriteOperation,
    scheduleNext: () => void,
  ): void {
    const { plan, workload } = this.#options;
    const writes = [this.#beginWrite(client, first, this.#operations)];
    for (let more = client.random.between(1, plan.sessions?.burst ?? 1); more > 1; more -= 1) {
      this.#operations += 1;
      const operation = workload.operation(client.random, this.#viewOf(client, node));
      if ("query" in operation) continue;
      client.process = this.#newProcess();
      writes.push(this.#beginWrite(client, operation, this.#operations));
    }
    session.write(writes, scheduleNext);
  }

  /** Records a write, and checks its outcome. */
  #beginWrite(client: Client<Machine>, write: WriteOperation, number: number): SessionWrite {
    const { plan, scheduler, coverage, applyOrder, complain } = this.#options;
    const command = numbered(number, write.command);
    this.#commandDigests.set(number, crc32c(command));
    applyOrder.evidence?.asked(number, write);
    const minPosition = this.#observedPosition;
    const record = this.#recorder(client, write, scheduler.now());
    const maybeRetry = (): void => {
      if (client.random.chance(plan.stubbornPerMille)) client.retry = write;
    };
    return {
      command,
      revealsIndex: revealsIndex(number),
      done: ({ index, result }) => {
        const position = applyOrder.positionOf(number);
        if (applyOrder.order[position]?.index !== index)
          complain(
            `${applyOrder.blame(number)} was acknowledged at index ${index}, but another operation was applied at that index`,
          );
        if (crc32c(result) !== applyOrder.resultDigestOf(number))
          complain(`the client of ${applyOrder.blame(number)} received a different result than the state machines returned`);
        if (position < minPosition)
          complain(
            `${applyOrder.blame(number)} was applied at position ${position}, but a request that completed before it began had already seen position ${minPosition}`,
          );
        const other = revealsIndex(number) ? this.#revealed.get(index) : undefined;
        if (other !== undefined) complain(`the clients of ${applyOrder.blame(other)} and ${number} both saw index ${index}`);
        if (revealsIndex(number)) this.#revealed.set(index, number);
        this.acknowledged.set(number, index);
        this.#observedPosition = Math.max(this.#observedPosition, position + 1);
        client.lastIndex = index;
        this.writes += 1;
        const output = outputOf(write, result);
        if (output !== NOT_EXECUTED) record(output, scheduler.now());
      },
      refused: (error) => {
        this.#recordRefusal(number, error?.message ?? "several times");
        coverage.note(error?.code === "overloaded" ? "overloaded" : "writeRefused");
        if (error?.reason === "applyLag") coverage.note("overloadedByLag");
        if (error?.reason === "entryReplaced") coverage.note("writeReplaced");
        maybeRetry();
      },
      unknown: () => {
        this.#unknown.add(number);
        coverage.note("writeUnknown");
        maybeRetry();
        record(null, null);
      },
      executed: () => {
        if (applyOrder.positionOf(number) < 0)
          complain(`${applyOrder.blame(number)} was never applied, but a client is told that it was executed`);
      },
    };
  }

  // ---- Reading ----

  #read(client: Client<Machine>, node: ReachableNode<Machine>, read: ReadOperation<Machine>, scheduleNext: () => void): void {
    const { plan, scheduler, coverage, complain } = this.#options;
    const consistency = read.consistency ?? (client.random.chance(plan.leasePerMille) ? "lease" : "linearizable");
    const call = scheduler.now();
    const minPosition = this.#observedPosition;
    const pending = this.#trackRequest(client, node, scheduleNext);
    const query = (machine: CheckedMachine<Machine>): ReadResponse | null => {
      const executor = machine[EXECUTOR];
      if (executor != null && isOutdated(executor))
        complain(`${node.name} served a read, although its code is older than the state`);
      // The client of a versioned machine does not read its local `initial`, because the leader may log a different one.
      if ("isPristine" in machine.inner && machine.inner.isPristine === true) return null;
      return { position: machine.position, appliedIndex: machine.appliedIndex, output: read.query(machine.inner) };
    };
    if (node.host.running?.runner.isBusy === true) coverage.note("readWaitedForSlices");
    submitWaitingQuery(node.host, consistency, plan.timeoutMs, query, (error, response) => {
      if (!this.#pending.delete(pending) || pending.timedOut) return;
      if (response === null) {
        coverage.note(error?.code === "overloaded" ? "overloaded" : "readRefused");
        return scheduleNext();
      }
      if (response.value === null) return scheduleNext();
      const { position, output, appliedIndex } = response.value;
      if (consistency === "linearizable" || consistency === "lease") {
        if (position < minPosition)
          complain(
            `a read at ${node.name} saw ${position} commands, but a request that completed before it began had already seen ${minPosition}`,
          );
        this.#observedPosition = Math.max(this.#observedPosition, position);
        this.reads += 1;
        if (node.host.running?.raft.role === "follower") coverage.note("readOnFollower");
        const describe = () => `${operationText(read)} at ${node.name}`;
        this.#reads.push({ position, query: read.query, output: textOf(output), describe });
        this.#recorder(client, read, call)(output, scheduler.now());
      } else if (consistency !== "stale") {
        this.#checkAtLeast(node, appliedIndex, consistency.atLeast);
      }
      scheduleNext();
    });
  }

  /** Reads the client's own last write from any node, without a round of messages. */
  #readOwnWrite(client: Client<Machine>, node: ReachableNode<Machine>, scheduleNext: () => void): void {
    const { plan } = this.#options;
    const { lastIndex } = client;
    const pending = this.#trackRequest(client, node, scheduleNext);
    submitRead(node.host, { atLeast: lastIndex }, plan.timeoutMs, (_error, machine) => {
      if (!this.#pending.delete(pending) || pending.timedOut) return;
      if (machine !== null) this.#checkAtLeast(node, machine.appliedIndex, lastIndex);
      scheduleNext();
    });
  }

  #checkAtLeast(node: ReachableNode<Machine>, appliedIndex: Index, index: Index): void {
    if (appliedIndex < index && (node.host.running?.raft.lastApplied ?? 0) < index)
      this.#options.complain(`a read of at least index ${index} at ${node.name} saw only index ${appliedIndex}`);
  }

  // ---- History ----

  #recorder(
    client: Client<Machine>,
    operation: ClientOperation<Machine>,
    call: Micros,
  ): (output: unknown, end: Micros | null) => void {
    // Capture this now, because the client's process number may change before the operation ends.
    const processNumber = client.process;
    const { f, key = null, input = null } = operation;
    return (output, end) => {
      this.history.push({ process: processNumber, f, key, input, output, call, return: end });
      if (end === null) client.process = this.#newProcess();
    };
  }

  /** Registers a request. The client times out by its own clock, so it does not wait forever for a paused node. */
  #trackRequest(client: Client<Machine>, node: ReachableNode<Machine>, onNoResponse: () => void): PendingRequest<Machine> {
    const { plan, scheduler } = this.#options;
    const { timeoutMs } = plan;
    const pending: PendingRequest<Machine> = {
      node,
      expiresAt: node.host.clock.now() + timeoutMs * 1000,
      late: false,
      timedOut: false,
      onNoResponse,
    };
    this.#pending.add(pending);
    // The node's deadline starts at its next turn, which is later if the node is paused.
    node.host.clock.setImmediate(() => {
      pending.expiresAt = node.host.clock.now() + timeoutMs * 1000;
    });
    scheduler.schedule(2 * timeoutMs * 1000, () => {
      if (!this.#pending.has(pending)) return;
      pending.timedOut = true;
      client.nodeIndex += 1;
      onNoResponse();
    });
    return pending;
  }

  /** Every request must settle by its deadline. One that is late at two checks half a second apart is a failure. */
  #sweep(): void {
    const { scheduler, complain } = this.#options;
    for (const pending of this.#pending) {
      const { node, expiresAt } = pending;
      if (node.isPaused() || node.host.clock.now() <= expiresAt + SWEEP_MICROS) pending.late = false;
      else if (pending.late) complain(`a request at ${node.name} was not settled by its deadline`);
      else pending.late = true;
    }
    this.#sweeping = this.#active || this.busy;
    if (this.#sweeping) scheduler.schedule(SWEEP_MICROS, () => this.#sweep());
  }
}

const NOT_EXECUTED = Symbol("not executed");

/** A versioned machine's leader can log that it did not run a command. Such an operation is left out of the history. */
function outputOf(write: WriteOperation, result: Uint8Array): unknown {
  try {
    return write.answer?.(result) ?? null;
  } catch (error) {
    if ((error as Partial<RaftError> | null)?.outcome === "not-executed") return NOT_EXECUTED;
    throw error;
  }
}

function textOf(value: unknown): string {
  return JSON.stringify(value) ?? "undefined";
}

/** The other operations are like the typed calls of a versioned machine, which can share an entry. */
function revealsIndex(operation: number): boolean {
  return operation % 4 === 0;
}
