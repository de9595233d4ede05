/** Peer authentication by a shared secret. */
import { bugsIn, type Mutant } from "../mutant.js";

export const SECRET: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/platform/tls/peer-secret.ts", "platform/secret", [
    {
      id: "PS01",
      title: "the same key is derived from every secret",
      find: 'hkdfSync("sha256", secret, ""',
      replace: 'hkdfSync("sha256", secret.slice(0, 0), ""',
    },
    {
      id: "PS02",
      title: "a dialer accepts a certificate instead of proof of the secret",
      find: "rejectUnauthorized: true,",
      replace: "rejectUnauthorized: false,",
    },
  ]),
];
