/** Logins are shared and bounded, and the console shows a user nothing that they may not read. */
import { bugsIn, type Mutant } from "../mutant.js";

const RETRIES = "client/login-retries";
const CONSOLE = "server/console/auth";

export const CLIENT_LOGIN: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/transport/auth/login.ts", RETRIES, [
    {
      id: "LG01",
      title: "every waiting call logs in by itself",
      find: "this.#pending ??= detached(() => this.#logIn())",
      replace: "this.#pending = detached(() => this.#logIn())",
    },
    {
      id: "LG02",
      title: "a wrong password is sent again for every call",
      find: "if (cooling?.secret === secret) throw cooling.error;",
      replace: "",
    },
    {
      id: "LG03",
      title: "a lost login makes the outcome of the waiting write unknown",
      find: 'false), null, "outage")',
      replace: 'true), null, "outage")',
    },
  ]),
  ...bugsIn("packages/quorate/src/server/console/holders.ts", CONSOLE, [
    {
      id: "LG04",
      title: "the console lists a lease that has a key which the user may not read",
      find: "isVisible = false;",
      replace: "",
    },
    {
      id: "LG05",
      title: "the console shows any user the IDs of leases without keys",
      find: "readable.isEverything || lease.keyCount > 0",
      replace: "lease.keyCount >= 0",
    },
  ]),
];
