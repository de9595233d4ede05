/** An embedded store must stay safe while it spares its host process, and while processes share its directory. */
import type { StoreMutant } from "../mutant.js";
import { bugsIn } from "./bugs-in.js";

const PAUSE_CHECKS = "embedded/pause-checks.test.ts";

export const EMBEDDED: readonly StoreMutant[] = [
  ...bugsIn("client/data/lease.ts", PAUSE_CHECKS, [
    {
      id: "EM01",
      title: "a lease's signal gets no pause checks",
      find: "return exposeSignal(this.#lost.signal);",
      replace: "return void exposeSignal, this.#lost.signal;",
    },
  ]),
  ...bugsIn("client/coordination/lock.ts", PAUSE_CHECKS, [
    {
      id: "EM02",
      title: "a lock's signal gets no pause checks",
      find: "return exposeSignal(this.#signal);",
      replace: "return this.#signal;",
    },
  ]),
  ...bugsIn("client/coordination/lead.ts", PAUSE_CHECKS, [
    {
      id: "EM03",
      title: "a leader's signal gets no pause checks",
      find: "return exposeSignal(stop);",
      replace: "return void exposeSignal, stop;",
    },
  ]),
  ...bugsIn("embedded/local-socket.ts", "embedded/placements.test.ts", [
    {
      id: "EM04",
      title: "other users can reach the local sockets",
      find: "chmodSync(folder, 0o700);",
      replace: "chmodSync(folder, 0o755);",
      caughtBy: { file: "embedded/placements.test.ts", test: "keeps its sockets from other users" },
    },
  ]),
  ...bugsIn("embedded/shared-host.ts", "embedded/discovery.test.ts", [
    {
      id: "EM05",
      title: "a member gives up its vote although another process takes it over",
      find: "await host.close(ownership.successors() > 0);",
      replace: "await host.close(false);",
      caughtBy: { file: "embedded/discovery.test.ts", test: "in the main thread" },
    },
  ]),
];
