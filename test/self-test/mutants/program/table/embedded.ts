/** An embedded store must stay safe when its host process is paused, and when several processes share its directory. */
import { bugsIn, type Mutant } from "../mutant.js";

const PAUSE_CHECKS = "embedded/pause-checks";

export const EMBEDDED: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/data/lease.ts", PAUSE_CHECKS, [
    {
      id: "EM01",
      title: "a lease's signal is not checked for expiry after a process pause",
      find: "this.#leases.deadlines.holderSignal(this.ended)",
      replace: "this.ended",
    },
  ]),
  ...bugsIn("packages/quorate/src/embedded/local-socket.ts", "embedded/placements", [
    {
      id: "EM04",
      title: "other users can reach the local sockets",
      find: "chmodSync(folder, 0o700);",
      replace: "chmodSync(folder, 0o755);",
      caughtBy: { file: "embedded/placements", test: "keeps its sockets from other users" },
    },
  ]),
  ...bugsIn("packages/raft/src/platform/control/socket-file.ts", "platform/control-socket", [
    {
      id: "EM06",
      title: "other users can reach the local socket of a node",
      find: "0o600",
      replace: "0o666",
    },
  ]),
  ...bugsIn("packages/quorate/src/embedded/shared-host.ts", "embedded/discovery", [
    {
      id: "EM05",
      title: "a closing member gives up its vote although another process is taking over its directory",
      find: "await host.close(ownership.successors() > 0);",
      replace: "await host.close(false);",
      caughtBy: { file: "embedded/discovery", test: "in the main thread" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/basics/expiry.ts", PAUSE_CHECKS, [
    {
      id: "EM02",
      title: "a lock or lease holder's signal is not checked for expiry after a process pause",
      find: "this === SYSTEM_DEADLINES ?",
      replace: "this !== SYSTEM_DEADLINES ?",
    },
    {
      id: "EM03",
      title: "the expiry checks after a process pause miss a store's deadlines",
      find: "clock === SYSTEM_CLOCK ?",
      replace: "clock !== SYSTEM_CLOCK ?",
    },
  ]),
];
