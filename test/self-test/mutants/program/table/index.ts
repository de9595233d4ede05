/** All seeded bugs. The files named raft-*.ts edit packages/raft, and the others edit packages/quorate. */
import type { Mutant } from "../mutant.js";
import { CLIENT_DRAIN } from "./client-drain.js";
import { CLIENT_JOBS } from "./client-jobs.js";
import { CLIENT_LEASES } from "./client-leases.js";
import { CLIENT_LOCKS } from "./client-locks.js";
import { CLIENT_LOGIN } from "./client-login.js";
import { CLIENT_RECIPES } from "./client-recipes.js";
import { CLIENT_REFUSALS } from "./client-refusals.js";
import { CLIENT_SESSIONS } from "./client-sessions.js";
import { CLIENT_SIMULATION } from "./client-simulation.js";
import { CLIENT_TRANSPORT } from "./client-transport.js";
import { CLIENT_WATCHES } from "./client-watches.js";
import { CONSOLE } from "./console.js";
import { EMBEDDED } from "./embedded.js";
import { ETCD_COMMAND } from "./etcd-command.js";
import { GATEWAY } from "./gateway.js";
import { LEASE_SIMULATION } from "./lease-simulation.js";
import { MIGRATION } from "./migration.js";
import { ON_CALL } from "./on-call.js";
import { HOST_BACKUPS } from "./raft-backups.js";
import { BATCHES } from "./raft-batches.js";
import { CLOSED_GROUPS } from "./raft-closed-groups.js";
import { DEPLOYS } from "./raft-deploys.js";
import { DISCOVERY } from "./raft-discovery.js";
import { DURABLE } from "./raft-durable.js";
import { ELECTION } from "./raft-election.js";
import { FILES } from "./raft-files.js";
import { FLOW } from "./raft-flow.js";
import { GROUPS } from "./raft-groups.js";
import { HEAP } from "./raft-heap.js";
import { ITERATORS } from "./raft-iterators.js";
import { LEADERSHIP } from "./raft-leadership.js";
import { LIVE_HOSTS } from "./raft-live-hosts.js";
import { LOG } from "./raft-log.js";
import { LOG_BUDGET } from "./raft-log-budget.js";
import { MACHINE } from "./raft-machine.js";
import { MEMBERS } from "./raft-members.js";
import { NODE } from "./raft-node.js";
import { OBJECTS } from "./raft-objects.js";
import { OFFLINE } from "./raft-offline.js";
import { OUTCOMES } from "./raft-outcomes.js";
import { PLACEMENT } from "./raft-placement.js";
import { PURGE } from "./raft-purge.js";
import { READS } from "./raft-reads.js";
import { RECOVERY } from "./raft-recovery.js";
import { REPAIR } from "./raft-repair.js";
import { REPLICATION } from "./raft-replication.js";
import { ROUTES } from "./raft-routes.js";
import { SECRET } from "./raft-secret.js";
import { SESSIONS } from "./raft-sessions.js";
import { SHARED_LOG } from "./raft-shared-log.js";
import { SNAPSHOT } from "./raft-snapshot.js";
import { TLS } from "./raft-tls.js";
import { TOMBSTONE_BUGS } from "./raft-tombstones.js";
import { VERSIONED } from "./raft-versioned.js";
import { SERVER_AUTH } from "./server-auth.js";
import { SERVER_LEASES } from "./server-leases.js";
import { SERVER_LOCKS } from "./server-locks.js";
import { SERVER_WATCHES } from "./server-watches.js";
import { STORE_OVERLOAD } from "./store-overload.js";

export const MUTANTS: readonly Mutant[] = [
  ...CLIENT_DRAIN,
  ...CLIENT_JOBS,
  ...CLIENT_LEASES,
  ...CLIENT_LOCKS,
  ...CLIENT_LOGIN,
  ...CLIENT_RECIPES,
  ...CLIENT_REFUSALS,
  ...CLIENT_SESSIONS,
  ...CLIENT_SIMULATION,
  ...CLIENT_TRANSPORT,
  ...CLIENT_WATCHES,
  ...CONSOLE,
  ...EMBEDDED,
  ...ETCD_COMMAND,
  ...GATEWAY,
  ...LEASE_SIMULATION,
  ...MIGRATION,
  ...ON_CALL,
  ...CLOSED_GROUPS,
  ...TOMBSTONE_BUGS,
  ...DISCOVERY,
  ...DURABLE,
  ...ELECTION,
  ...FILES,
  ...FLOW,
  ...GROUPS,
  ...ROUTES,
  ...OBJECTS,
  ...HEAP,
  ...ITERATORS,
  ...LEADERSHIP,
  ...LIVE_HOSTS,
  ...LOG,
  ...LOG_BUDGET,
  ...MACHINE,
  ...MEMBERS,
  ...NODE,
  ...OFFLINE,
  ...OUTCOMES,
  ...PLACEMENT,
  ...PURGE,
  ...READS,
  ...RECOVERY,
  ...HOST_BACKUPS,
  ...REPAIR,
  ...REPLICATION,
  ...SECRET,
  ...SESSIONS,
  ...SHARED_LOG,
  ...SNAPSHOT,
  ...TLS,
  ...VERSIONED,
  ...BATCHES,
  ...DEPLOYS,
  ...SERVER_AUTH,
  ...SERVER_LEASES,
  ...SERVER_LOCKS,
  ...SERVER_WATCHES,
  ...STORE_OVERLOAD,
];
