/**
 * Membership (dissertation chapter 4). Each server uses the newest configuration in its log, committed or not, and the previous
 * one if that is truncated. Quorums are counted with this configuration, and the node's own `configurationChanged` events are
 * compared with it.
 */
import type { Index } from "../../core/index.js";
import { mayFollow, sameConfiguration } from "./quorum.js";
import { confirmRounds } from "./read.js";
import { refuse } from "./rules.js";
import { type Cluster, type ConfigurationAt, configurationOf, ownLeadership, type Server, serverOf } from "./state.js";
import type { TraceConfiguration, TracedEvent, TraceSnapshot } from "./trace.js";

/**
 * Adds a configuration to a server's log. Its members are tracked from now on, so that the model retains the entries they need.
 */
export function addConfiguration(cluster: Cluster, server: Server, at: ConfigurationAt): void {
  const { voters, votersOutgoing, learners } = at.configuration;
  for (const id of [...voters, ...votersOutgoing, ...learners]) if (!cluster.wiped.has(id)) serverOf(cluster, id);
  server.configurations.push(at);
}

/** Entries from `from` on were truncated, and their configurations with them. */
export function dropConfigurations(server: Server, from: Index): void {
  while (server.configurations.length > 1 && (server.configurations.at(-1)?.index ?? 0) >= from) server.configurations.pop();
}

/** The configuration in force at `index` on this server. */
export function configurationAt(configurations: readonly ConfigurationAt[], index: Index): ConfigurationAt | null {
  return configurations.findLast((at) => at.index <= index) ?? null;
}

/**
 * The node reports which configuration is in force: the newest in its log. If there are several new ones, it reports them in
 * order.
 */
export function configurationChanged(cluster: Cluster, server: Server, event: TracedEvent<"configurationChanged">): void {
  const { index, voters, votersOutgoing, learners } = event;
  const reported = { voters, votersOutgoing, learners };
  if (index > (server.configurations.at(-1)?.index ?? 0)) beginChange(cluster, server, index, reported);
  const known = server.configurations.find((at) => at.index === index);
  if (known === undefined || !sameConfiguration(known.configuration, reported))
    refuse("configurationInLog", `${server.id} reports that configuration ${index} is in force, which is not what its log holds`);
  server.reportedConfigurationIndex = index;
}

/** A leader has appended a configuration. Its content is known from the event. */
function beginChange(cluster: Cluster, server: Server, index: Index, configuration: TraceConfiguration): void {
  const leadership = ownLeadership(cluster, server);
  const term = server.log.termAt(index);
  if (leadership === null || term !== server.term)
    refuse("configurationInLog", `${server.id} reports that configuration ${index} is in force, which is not in its log`);
  const before = server.configurations.at(-1);
  if (leadership.commitIndex < leadership.first || leadership.commitIndex < (before?.index ?? 0))
    refuse("configurationChange", `${server.id} changes the configuration at ${index} with ${leadership.commitIndex} committed`);
  if (!mayFollow(configurationOf(server), configuration))
    refuse(
      "configurationChange",
      `${server.id} puts a configuration at ${index} whose quorums may not overlap with the previous ones`,
    );
  const entryState = cluster.knownEntries.find(index, term);
  if (entryState !== null) Object.assign(entryState, { type: "configuration", configuration });
  addConfiguration(cluster, server, { index, configuration });
  confirmRounds(server, leadership);
}

/** A snapshot must name the configuration that was committed at its end. */
export function checkSnapshotConfiguration(known: ConfigurationAt | null, snapshot: TraceSnapshot, of: string): void {
  // A member that joined later has no configuration until it receives one in an entry or a snapshot.
  if (known?.index === 0 && snapshot.configurationIndex === 0 && snapshot.configuration.voters.length === 0) return;
  if (
    known === null ||
    known.index !== snapshot.configurationIndex ||
    !sameConfiguration(known.configuration, snapshot.configuration)
  )
    refuse(
      "snapshotCommitted",
      `${of}: the snapshot at ${snapshot.lastIncludedIndex} reports that configuration ${snapshot.configurationIndex} is in force there; it is ${known?.index ?? "none"}`,
    );
}
