/** Other web sites must not reach the console, a read-only console must change nothing, and an edit must not lose a write. */
import { bugsIn, type Mutant } from "../mutant.js";

const GUARDS = "server/console/guards";

export const CONSOLE: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/server/http/host-check.ts", GUARDS, [
    {
      id: "WC01",
      title: "any host name that starts with localhost is accepted",
      find: "isLocalhost(host)",
      replace: 'host.startsWith("localhost")',
    },
  ]),
  ...bugsIn("packages/quorate/src/server/http/host-check.ts", "server/host-check", [
    {
      id: "WC05",
      title: "host names are not checked on loopback by default",
      find: "via.isLoopback ? onLoopback : elsewhere",
      replace: "elsewhere",
    },
  ]),
  ...bugsIn("packages/quorate/src/server/console/guard.ts", GUARDS, [
    {
      id: "WC02",
      title: "a foreign Origin is accepted unless Sec-Fetch-Site confirms it",
      find: '!isOwn || site !== "same-origin"',
      replace: '!isOwn && site !== "same-origin"',
    },
  ]),
  ...bugsIn("packages/quorate/src/server/console/console.ts", GUARDS, [
    {
      id: "WC03",
      title: "a read-only console serves backups",
      find: 'guarded(apiRoute("backup",',
      replace: '(apiRoute("backup",',
    },
  ]),
  ...bugsIn("packages/quorate/src/server/console/actions.ts", "server/console/data", [
    {
      id: "WC04",
      title: "an edit overwrites a concurrent write",
      find: "compare: [isAtRevision(key, modRevision)]",
      replace: "compare: [isAtRevision(key, modRevision)].slice(1)",
    },
  ]),
];
