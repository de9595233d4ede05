// The code that decides safety, and the tests that must notice a change in it. A key is a file or a folder.
const RAFT = "packages/raft";
const QUORATE = "packages/quorate";

export const CORE = `${RAFT}/src/core`;

/** @type {Readonly<Record<string, readonly string[]>>} */
export const TARGETS = {
  [CORE]: [`${RAFT}/test/core`],
  [`${RAFT}/src/runtime/log/recovery.ts`]: [
    `${RAFT}/test/runtime/log/log-groups.test.ts`,
    `${RAFT}/test/runtime/log/replay.test.ts`,
  ],
  [`${RAFT}/src/runtime/group/session-table/table.ts`]: [
    `${RAFT}/test/runtime/group/sessions/out-of-order.test.ts`,
    `${RAFT}/test/runtime/group/sessions/table-golden.test.ts`,
    `${RAFT}/test/runtime/group/sessions/table.test.ts`,
  ],
  [`${RAFT}/src/machine/api/event-delivery.ts`]: [`${RAFT}/test/machine/event-acknowledgements.test.ts`],
  [`${RAFT}/src/runtime/offline/recover.ts`]: [
    `${RAFT}/test/runtime/offline/recover-covered.test.ts`,
    `${RAFT}/test/runtime/offline/recover.slow.test.ts`,
    `${RAFT}/test/runtime/offline/recovery-decisions.test.ts`,
  ],
  [`${RAFT}/src/runtime/offline/in-place-decisions.ts`]: [
    `${RAFT}/test/platform/in-place.test.ts`,
    `${RAFT}/test/runtime/offline/recovery-decisions.test.ts`,
  ],
  [`${QUORATE}/src/cli/offline/leader-check.ts`]: [`${QUORATE}/test/cli/leader-check.test.ts`],
  [`${QUORATE}/src/api/locks/contenders.ts`]: [`${QUORATE}/test/server/lock-contenders.test.ts`],
  [`${QUORATE}/src/client/transport/cluster-pin.ts`]: [`${QUORATE}/test/client/cluster-pin.test.ts`],
};
