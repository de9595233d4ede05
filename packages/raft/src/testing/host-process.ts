/** A process of `createTestHosts`, which runs one host. */
import { logNode, warnThrough, writerOf } from "../platform/log/logger.js";
import { invalid, shown } from "../runtime/api/given-options.js";
import { createHostApi, type RaftHostOptions } from "../runtime/facade/raft-host.js";
import type { Group } from "../runtime/group/group.js";
import type { GroupHost } from "../runtime/host/group-host.js";
import type { NodeEvent, StateMachine } from "../runtime/index.js";
import type { Payload } from "../runtime/wire/payload.js";
import type { HostChecks } from "../sim/checks/host-checks.js";
import { firstAddress } from "../sim/cluster.js";
import type { VirtualDisk } from "../sim/ports/virtual-disk.js";
import { testHost } from "./driven-calls.js";
import type { TestHost } from "./host-types.js";
import type { Run } from "./run.js";
import { describeProgress, stopNode, TestProcess } from "./test-process.js";
import type { SentMessage } from "./types.js";

export class HostProcess extends TestProcess {
  readonly options: RaftHostOptions;
  readonly inner: GroupHost<StateMachine>;
  readonly host: TestHost;
  readonly #checks: HostChecks;
  /** The groups that have taken a turn in the current step. */
  readonly #stepped = new Set<number>();
  #log: ReturnType<typeof logNode> = null;

  constructor(run: Run, checks: HostChecks, options: RaftHostOptions, disk: VirtualDisk) {
    super(run, options.id, disk);
    const { id, clock, ended } = this;
    this.options = options;
    this.#checks = checks;
    const inner = checks.createHost({ name: id, address: firstAddress(id), clock }, options, this.createPorts(), {
      happened: ({ group, name }, event) => this.#happened(inner.nodeOf(group), event, name),
      stepped: (group) => void this.#stepped.add(group),
    });
    this.inner = inner;
    const onMistake = options.logger === undefined ? (message: string) => warnThrough(undefined, message) : undefined;
    this.host = testHost(
      (wrappers) => createHostApi(inner, refuseFile, onMistake, wrappers),
      { id, run, ended },
      () => this.end(),
    );
  }

  get groups(): readonly Group[] {
    return [this.inner.root, ...Array.from(this.inner.groups, ({ node }) => node)];
  }

  open(): Promise<void> {
    const { inner } = this;
    const check = inner.root.onEvent;
    this.#log = logNode(inner.root, writerOf(this.options.logger));
    inner.root.onEvent = (event) => {
      check?.(event);
      this.#happened(inner.root, event);
    };
    this.clock.afterRun = () => {
      for (const node of Array.from(this.#stepped, (group) => inner.nodeOf(group)))
        this.reportFailures(node, whereOf(node?.name));
      this.#stepped.clear();
    };
    return this.opening((done) => inner.open(done));
  }

  #happened(node: Group | undefined, event: NodeEvent, name?: string): void {
    if (!this.isAlive) return;
    this.#log?.log(event, name);
    this.checkDivergence(event, node?.running?.raft, whereOf(name));
    if (event.type === "failed" && (name === undefined || this.inner.root.failure === null))
      this.run.reportError(`${whereOf(name)}the test host ${this.id} has failed: ${event.reason}`);
  }

  /** A host that has been removed from the cluster stops by itself, but its process goes on. */
  get isRunning(): boolean {
    return this.isAlive && this.inner.root.state !== "removed";
  }

  describe(): string {
    return `${this.id}: ${this.isAlive ? describeProgress(this.host.status().host) : "down"}`;
  }

  protected sent(_message: SentMessage | null, payload: Payload, peer: string): void {
    this.#checks.sent(this.id, peer, payload);
  }

  protected stop(): void {
    const { groups } = this;
    this.inner.close(() => undefined, false);
    for (const node of groups) stopNode(node);
  }
}

/** Real I/O would make the run depend on real time. */
function refuseFile(file: string): never {
  throw invalid(`a test host has no file system, so it cannot use ${shown(file)}: test backups with openRaftHost`);
}

function whereOf(group: string | null | undefined): string {
  return group == null ? "" : `in group ${group}, `;
}
