/** Deploys: code runs only on the state that it was written for. */
import { bugsIn, type Mutant } from "../mutant.js";

export const DEPLOYS: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/api/executor.ts", "sim/versioned/seeds", [
    {
      id: "VD01",
      title: "new code runs on the state before its migration",
      find: "nextMigration <= code.allowed ? nextMigration : null",
      replace: "nextMigration < 0 ? code.allowed : null",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/succession.ts", "machine/deploys", [
    {
      id: "VD02",
      title: "a single canary migrates a group",
      find: 'isQuorumAhead && !expectsSuccessor ? "migrate"',
      replace: '!expectsSuccessor ? "migrate"',
    },
    {
      id: "VD03",
      title: "a leader migrates without waiting for announcements",
      find: "expectsSuccessor: isEarly && hasUnknown",
      replace: "expectsSuccessor: false && hasUnknown",
    },
    {
      id: "VD04",
      title: "a leader that is ahead migrates although an old voter could take over",
      find: "const MAX_FAILED_TRANSFERS = 2;",
      replace: "const MAX_FAILED_TRANSFERS = 0;",
    },
    {
      id: "VD05",
      title: "an old voter that cannot take over stops the commands for good",
      find: "if (!isCatchingUp) this.#failedTransfers += 1;",
      replace: "void isCatchingUp;",
    },
    {
      id: "VD06",
      title: "members that are ahead pass leadership back and forth",
      find: "code.version < stateVersion || code.allowed >= tooNew",
      replace: "code.version < stateVersion || tooNew < 0",
    },
    {
      id: "VD07",
      title: "a leader whose migration has failed ignores a rollback",
      find: 'hasSuccessor && !hasJustFailed ? "transfer" : "refuse"',
      replace: '"refuse"',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/code-versions.ts", "machine/deploys", [
    {
      id: "VD08",
      title: "leadership returns to an old leader that is closing",
      find: "if (this.#group.isClosing) return this.#announceClosing(to);",
      replace: "",
    },
    {
      id: "VD09",
      title: "a member that is ahead campaigns as early as the others",
      find: "executor.refusal !== null || pendingMigration(executor) !== null",
      replace: "executor.refusal !== null",
    },
    {
      id: "VD10",
      title: "the balancer moves groups to hosts that are ahead",
      find: "code.allowed >= executor.nextMigration || code.version <",
      replace: "code.version <",
      caughtBy: { file: "sim/versioned/hosts" },
    },
    {
      id: "VD20",
      title: "leadership returns to a closing leader of release 0.13.0",
      find: "this.#lastLeader = to;",
      replace: "",
      caughtBy: { file: "sim/versioned/hosts", test: "a leader with peer protocol 14" },
    },
    {
      id: "VD11",
      title: "reads on a follower do not learn that the migration has failed",
      find: "if (from === this.#raft.leaderId) this.#failure",
      replace: "if (from === this.#raft.id) this.#failure",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/requests.ts", "machine/deploys", [
    {
      id: "VD12",
      title: "a query that catches the error of a pending migration is served",
      find: "if (executor.refusedReads === refusedReads) return { value };",
      replace: "return { value };",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/waiting-reads.ts", "machine/deploys", [
    {
      id: "VD13",
      title: "reads that wait for a migration crowd out the readiness check",
      find: "2 * reads.count >= options.maxPendingReads",
      replace: "reads.count > options.maxPendingReads",
    },
    {
      id: "VD21",
      title: "a read that times out just after a migration blames a missing majority",
      find: "2 * micros(leftMs) < micros(timeoutMs)",
      replace: "micros(leftMs) > micros(timeoutMs)",
    },
    {
      id: "VD22",
      title: "a query that exceeds the time limit after a migration is told to try again",
      find: 'error.retry === "now"',
      replace: 'error.retry !== "elsewhere"',
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/leader.ts", "machine/deploys", [
    {
      id: "VD14",
      title: "commands run on the old state after the migration has failed",
      find: 'return responding(own, encodeRefusal("migrationFailed", failure));',
      replace: "return running(own);",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/added-keys.ts", "machine/deploys", [
    {
      id: "VD15",
      title: "a migration that catches the probe's error counts as only adding keys",
      find: "doesMore = true;\n    throw",
      replace: "throw",
    },
    {
      id: "VD16",
      title: "a migration that assigns an existing key counts as only adding keys",
      find: " || keys.some((key) => key in root)",
      replace: "",
    },
    {
      id: "VD17",
      title: "a read may enumerate a state that lacks the migration's keys",
      find: "ownKeys: refuse,",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/api/event-delivery.ts", "machine/deploys", [
    {
      id: "VD18",
      title: "a leader that is ahead runs event handlers",
      find: "pendingMigration(applied) === null ? applied.events : null",
      replace: "applied.events",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/command-run.ts", "machine/deploys", [
    {
      id: "VD19",
      title: "a key that only initial has commits NaN",
      find: "if (this.#missing.length > 0 &&",
      replace: "if (this.#missing.length < 0 &&",
    },
  ]),
];
