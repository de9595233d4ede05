/** The seeded bugs of packages/quorate. The simulation of leases has others, in packages/quorate/test/sim/bugs.ts. */
import type { StoreMutant } from "../mutant.js";
import { CLIENT_DRAIN } from "./client-drain.js";
import { CLIENT_JOBS } from "./client-jobs.js";
import { CLIENT_LEASES } from "./client-leases.js";
import { CLIENT_LOCKS } from "./client-locks.js";
import { CLIENT_LOGIN } from "./client-login.js";
import { CLIENT_RECIPES } from "./client-recipes.js";
import { CLIENT_SESSIONS } from "./client-sessions.js";
import { CLIENT_SIMULATION } from "./client-simulation.js";
import { CLIENT_WATCHES } from "./client-watches.js";
import { CONSOLE } from "./console.js";
import { EMBEDDED } from "./embedded.js";
import { ETCD_COMMAND } from "./etcd-command.js";
import { GATEWAY } from "./gateway.js";
import { MIGRATION } from "./migration.js";
import { ON_CALL } from "./on-call.js";
import { SERVER_AUTH } from "./server-auth.js";
import { SERVER_LEASES } from "./server-leases.js";
import { SERVER_LOCKS } from "./server-locks.js";
import { SERVER_WATCHES } from "./server-watches.js";

export const STORE_MUTANTS: readonly StoreMutant[] = [
  ...CLIENT_LEASES,
  ...CLIENT_SESSIONS,
  ...CLIENT_LOGIN,
  ...CLIENT_WATCHES,
  ...CLIENT_LOCKS,
  ...CLIENT_RECIPES,
  ...CLIENT_JOBS,
  ...CLIENT_DRAIN,
  ...CLIENT_SIMULATION,
  ...SERVER_WATCHES,
  ...SERVER_LOCKS,
  ...EMBEDDED,
  ...ON_CALL,
  ...SERVER_LEASES,
  ...CONSOLE,
  ...SERVER_AUTH,
  ...GATEWAY,
  ...ETCD_COMMAND,
  ...MIGRATION,
];
