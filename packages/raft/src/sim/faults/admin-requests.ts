/**
 * Administrative requests to a simulated cluster: transferring leadership, stepping down, and graceful shutdown. Every request
 * must get a correct response by its deadline.
 */
import type { Micros } from "../../core/types.js";
import type { StateMachine } from "../../runtime/api/state-machine.js";
import { submitTransfer } from "../../runtime/group/requests.js";
import type { Cluster } from "../cluster.js";
import type { Member } from "../member.js";
import type { Scheduler } from "../ports/scheduler.js";
import type { Coverage } from "../reports/coverage.js";

export interface AdminRequestsOptions<Machine extends StateMachine> {
  readonly cluster: Cluster<Machine>;
  readonly scheduler: Scheduler;
  readonly coverage: Coverage;
  readonly complain: (text: string) => never;
  readonly report: (text: string) => void;
}

/** How long after its deadline a response may arrive. */
const GRACE_MICROS = 1_000_000;

export class AdminRequests<Machine extends StateMachine> {
  readonly #options: AdminRequestsOptions<Machine>;

  constructor(options: AdminRequestsOptions<Machine>) {
    this.#options = options;
  }

  /** Asks a node to transfer leadership to a given node, or to the best candidate. */
  transfer(at: Member<Machine>, to: Member<Machine> | null, timeoutMicros: Micros): void {
    const { coverage, report, complain } = this.#options;
    const { instance } = at;
    if (instance === null || !instance.opened || instance.failed) return;
    const target = to?.name ?? null;
    report(`${at.name} is asked to transfer leadership to ${target ?? "the best candidate"}`);
    coverage.note("transferAsked");
    let settled = false;
    submitTransfer(instance.host, target, timeoutMicros / 1000, (error, leader) => {
      if (settled) complain(`the leadership transfer request at ${at.name} was settled twice`);
      settled = true;
      if (leader === null) {
        coverage.note(error?.code === "transferFailed" || error?.code === "timeout" ? "transferFailed" : "transferRefused");
      } else {
        if (target !== null && leader !== target) complain(`${leader} became the leader, but the transfer target was ${target}`);
        coverage.note("transferAnswered");
      }
    });
    const poll = (wasLate: boolean): void => {
      if (settled || at.instance !== instance) return;
      const late = !instance.clock.isPaused;
      if (late && wasLate) complain(`the leadership transfer request at ${at.name} was not settled by its deadline`);
      this.#options.scheduler.schedule(GRACE_MICROS, () => poll(late));
    };
    this.#options.scheduler.schedule(2 * timeoutMicros + GRACE_MICROS, () => poll(false));
  }

  stepDown({ name, instance }: Member<Machine>): void {
    if (instance === null || instance.failed || instance.host.running?.raft.role !== "leader") return;
    this.#options.report(`${name} is asked to step down`);
    this.#options.coverage.note("toldToStepDown");
    instance.clock.asNode(() => instance.host.stepDown());
  }

  /** Stops a node as SIGTERM does, so a leader first transfers leadership. The node restarts later. */
  close(member: Member<Machine>, down: Micros): void {
    const { cluster, coverage, report, scheduler, complain } = this.#options;
    const { instance, name } = member;
    if (instance === null || !instance.opened || instance.failed) return;
    const led = instance.host.running?.raft.role === "leader";
    report(`${name} is closed, for ${Math.round(down / 1000)} ms`);
    coverage.note("closed");
    const begun = instance.clock.now();
    instance.clock.asNode(() =>
      instance.host.close(() => {
        if (member.instance !== instance) return;
        // The handover takes at most an election timeout. The rest is waiting for the disk.
        if (instance.clock.now() - begun > 60_000_000) complain(`${name} took more than a minute to close`);
        const leader = instance.host.leader();
        if (led && leader !== null && leader.name !== name) coverage.note("handedOverOnClose");
        scheduler.schedule(0, () => {
          if (member.instance !== instance) return;
          cluster.kill(member);
          cluster.startAfter(member, down);
        });
      }, true),
    );
  }
}
