/** All seeded bugs. Each file covers one kind of guarantee, and lists its bugs under the invariant or promise that they break. */
import type { Mutant } from "../mutant.js";
import { CONSENSUS } from "./consensus.js";
import { COORDINATION } from "./coordination.js";
import { DURABILITY } from "./durability.js";
import { EXACTLY_ONCE } from "./exactly-once.js";
import { LEASES } from "./leases.js";
import { MEMBERSHIP } from "./membership.js";
import { OBJECTS } from "./objects.js";
import { READS } from "./reads.js";
import { SECURITY } from "./security.js";
import { STATE_MACHINES } from "./state-machines.js";
import { WATCHES } from "./watches.js";

export const MUTANTS: readonly Mutant[] = [
  ...CONSENSUS,
  ...COORDINATION,
  ...DURABILITY,
  ...EXACTLY_ONCE,
  ...LEASES,
  ...MEMBERSHIP,
  ...OBJECTS,
  ...READS,
  ...SECURITY,
  ...STATE_MACHINES,
  ...WATCHES,
];
