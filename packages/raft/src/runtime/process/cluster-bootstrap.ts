/**
 * Decides when the first group of a process starts, and with which initial configuration. There are four ways:
 *
 * - Static: the members in `cluster` first agree on each other's incarnations (static-bootstrap.ts). After a restart, a member
 *   rebuilds the configuration from its records, and starts at once.
 * - Import: the members agree in the same way, and then store the configuration with the imported snapshot (imported.ts).
 * - Discovery: the replicas have already agreed (../discovery/bootstrap.ts), so the group starts at once.
 * - Join: the group starts at once without a configuration, and waits until a leader adds it.
 */
import { type Configuration, NO_CONFIGURATION } from "../../core/membership/configuration.js";
import type { SnapshotMetadata } from "../../core/output.js";
import type { NodeOptions } from "../api/options.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Group } from "../group/group.js";
import type { LoadedState } from "../group/state-loader.js";
import type { NodeStorage } from "../group/storage.js";
import type { RecoveredGroup } from "../log/group-log.js";
import { REMEDY } from "../log/remedy.js";
import { memberId } from "../member-id.js";
import type { Hello } from "../ports.js";
import { runTask } from "../task.js";
import type { FounderRecord, FoundingNotice } from "../wire/notes.js";
import { encodeNote } from "../wire/payload.js";
import { type ImportedState, isJustImported, storeWithInitialMembers } from "./imported.js";
import type { Peers } from "./peers.js";
import { bootstrapConfiguration, hasSameNames, StaticBootstrap } from "./static-bootstrap.js";

export class ClusterBootstrap {
  readonly #options: NodeOptions;
  readonly #peers: Peers;
  readonly #flush: () => void;
  /** The first group. Null until its state has been loaded. */
  #root: Group | null = null;
  /** Null unless this node is an initial member. */
  #static: StaticBootstrap | null = null;
  /** Set from the start of a member that was just imported until it has stored the IDs of the other members. */
  #imported: { readonly state: ImportedState; isStoring: boolean } | null = null;

  constructor(options: NodeOptions, peers: Peers, flush: () => void) {
    this.#options = options;
    this.#peers = peers;
    this.#flush = flush;
  }

  get isInitialMember(): boolean {
    return this.#static !== null;
  }

  /** The initial members that this node has recorded. */
  get records(): readonly FounderRecord[] {
    return this.#static?.records ?? [];
  }

  /** Starts the first group, unless it must wait for the other initial members. Throws if the directory contradicts the options. */
  begin(root: Group, storage: NodeStorage, loaded: LoadedState<StateMachine>): void {
    this.#root = root;
    const { recovered, snapshot } = loaded;
    if (isJustImported(loaded)) return this.#beginImported(storage, loaded);
    const { cluster, id, discovered } = this.#options;
    const hasHistory = recovered.hardState.currentTerm > 0 || snapshot !== null;
    const joins = this.#joins(storage, hasHistory);
    if (!joins) this.#static = new StaticBootstrap(cluster, { name: id, incarnation: storage.incarnation }, storage.founders);
    if (discovered !== undefined) root.start(this.#discoveredConfiguration(storage, recovered) ?? NO_CONFIGURATION);
    else if (joins) root.start(NO_CONFIGURATION);
    else if (hasHistory) this.#resumeStatic(root, storage, snapshot);
  }

  #joins(storage: NodeStorage, hasHistory: boolean): boolean {
    const { cluster, id } = this.#options;
    // A node that was created to join never bootstraps. Otherwise a sole initial member that was wiped and partly readmitted would form
    // a cluster of its own. An initial member with a log has recorded all the others, so a node with a log but no such records joined
    // later. An initial member ignores `join`, because its log may contain no configuration, and it must then rebuild
    // configuration 0 from `cluster`. That is safe only if `cluster` lists exactly the recorded members.
    const isInitial = hasSameNames(cluster, [{ name: id }, ...storage.founders]);
    return storage.joined || (!isInitial && (this.#options.join || (hasHistory && storage.founders.length === 0)));
  }

  #resumeStatic(root: Group, storage: NodeStorage, snapshot: SnapshotMetadata | null): void {
    const { cluster, leases } = this.#options;
    const initial = bootstrapConfiguration(cluster, this.records, leases);
    if (initial === null && snapshot === null)
      throw new Error(
        `${storage.location} holds a log but no complete list of initial members: the directory is damaged. ${REMEDY}`,
      );
    root.start(initial ?? NO_CONFIGURATION);
  }

  #beginImported({ location, incarnation, founders }: NodeStorage, state: ImportedState): void {
    const { id, discovered } = this.#options;
    if (discovered !== undefined)
      throw new Error(
        `${location} was imported as one of several members, which have not bootstrapped yet: start all of them once ` +
          "with the member list of the import, and then switch to discovery",
      );
    this.#static = new StaticBootstrap(state.snapshot.configuration.members, { name: id, incarnation }, founders, true);
    this.#imported = { state, isStoring: false };
  }

  /** The initial configuration, or null if this initial member has not recorded all the others yet. */
  initialConfigurationOf(incarnation: bigint, recorded: readonly FounderRecord[]): Configuration | null {
    const { id, cluster, discovered } = this.#options;
    if (discovered !== undefined) return discovered.founding ?? this.#staticConfiguration(incarnation, recorded);
    return bootstrapConfiguration(cluster, new StaticBootstrap(cluster, { name: id, incarnation }, recorded).records);
  }

  /**
   * Rebuilds configuration 0 of a static cluster that now runs with discovery. The initial addresses were only in the options, so
   * this node's own address stands in for them, until discovery has found the members.
   */
  #staticConfiguration(incarnation: bigint, recorded: readonly FounderRecord[]): Configuration | null {
    const { id, address, leases } = this.#options;
    const records = [...recorded, { name: id, incarnation }];
    const members = records.map(({ name }) => ({ name, address }));
    return bootstrapConfiguration(members, records, leases);
  }

  /** Configuration 0 of a node that was started by discovery. */
  #discoveredConfiguration({ incarnation, founders, joined }: NodeStorage, { hardState }: RecoveredGroup): Configuration | null {
    const { id, discovered } = this.#options;
    // The records of a static initial member are final only once it has a term. A sole initial member has no records, but has voted for itself.
    const isInitialMember = founders.length > 0 || (!joined && hardState.votedFor === memberId(id, incarnation));
    return (
      discovered?.founding ??
      (isInitialMember && hardState.currentTerm > 0 ? this.#staticConfiguration(incarnation, founders) : null)
    );
  }

  // ---- Agreement among the initial members ----

  connected(name: string, hello: Hello): void {
    this.#noteInitialMember(hello);
    this.#sendBootstrapNotice(name);
  }

  received(hello: Hello, notice: FoundingNotice): void {
    this.#noteInitialMember(hello);
    const warning = this.#static?.noticed(hello.name, notice) ?? null;
    // All initial members have recorded a node that is running, so a sender that disagrees is left over from an earlier cluster.
    if (warning !== null && this.#root?.running === null) this.#root.warning(warning);
    this.advance();
  }

  /** Once all initial members agree, configuration 0 takes effect and the first initial member campaigns immediately. */
  advance(): void {
    const bootstrap = this.#static;
    const root = this.#root;
    if (bootstrap === null || root === null || root.state === "closed" || root.state === "failed") return;
    const { cluster, id, leases } = this.#options;
    if (root.running === null && bootstrap.isComplete) {
      // The addresses in an import are part of its fingerprint, so all imported members store the same configuration.
      const members = this.#imported?.state.snapshot.configuration.members ?? cluster;
      const configuration = bootstrapConfiguration(members, bootstrap.records, leases);
      if (configuration === null) return;
      if (this.#imported === null) this.#startBootstrapped(root, configuration);
      else this.#finishImport(root, configuration);
    }
    if (cluster[0]?.name === id && bootstrap.allBootstrapped && root.running?.raft.currentTerm === 0)
      root.running.driver.feed((raft, now) => raft.campaign(now));
  }

  #finishImport(root: Group, configuration: Configuration): void {
    const [imported, files] = [this.#imported, root.storage?.files];
    if (imported === null || imported.isStoring || files === undefined) return;
    imported.isStoring = true;
    runTask(
      () => storeWithInitialMembers(files, imported.state, configuration),
      (error, snapshot) => {
        this.#imported = null;
        if (snapshot === null) root.fail(`the imported state could not be stored with its members: ${error?.message}`);
        else if (root.state === "founding") this.#startBootstrapped(root, configuration, snapshot);
      },
    );
  }

  #startBootstrapped(root: Group, configuration: Configuration, snapshot?: SnapshotMetadata): void {
    root.start(configuration, snapshot);
    for (const { name, member } of this.#peers.connected) root.connected(name, member);
    root.publish({ type: "founded", voters: configuration.members.map(({ name }) => name) });
    this.#notifyInitialMembers();
  }

  #noteInitialMember({ name, incarnation, founders }: Hello): void {
    const bootstrap = this.#static;
    const root = this.#root;
    if (bootstrap === null || root === null) return;
    const hasLeft = root.running?.raft.configuration.members.every((member) => member.name !== name) ?? false;
    const action = bootstrap.handleHello(name, incarnation, hasLeft);
    if (action === "nothing") return;
    if (action !== "record") {
      // A peer that lists no initial members is joining, because the old member with its name has been or will be removed.
      if (founders.length > 0) root.warning(action.refused);
      return;
    }
    // Persist the record before announcing it, so that the same incarnation is remembered after a crash.
    root.storage?.recordFounder(name, incarnation, (error) => {
      if (error !== null) return root.fail(`an initial member could not be recorded: ${error.message}`);
      bootstrap.recorded(name, incarnation);
      this.#notifyInitialMembers();
      this.advance();
    });
  }

  #notifyInitialMembers(): void {
    for (const { name } of this.#options.cluster) if (this.#peers.connectedAs(name) !== null) this.#sendBootstrapNotice(name);
    this.#flush();
  }

  #sendBootstrapNotice(name: string): void {
    const founded = this.#root !== null && this.#root.running !== null;
    this.#peers.send(name, encodeNote(0, { kind: "founding", notice: { records: this.records, founded } }));
  }
}
