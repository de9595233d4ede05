/** Peer authentication by a shared secret. */
import type { Mutant } from "../mutant.js";

export const SECRET: readonly Mutant[] = [
  {
    id: "PS01",
    title: "all secrets give the same key",
    file: "platform/tls/peer-secret.ts",
    find: 'hkdfSync("sha256", secret, ""',
    replace: 'hkdfSync("sha256", secret.slice(0, 0), ""',
    difficulty: "easy",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "PS02",
    title: "a dialer accepts a certificate instead of proof of the secret",
    file: "platform/tls/peer-secret.ts",
    find: "rejectUnauthorized: true,",
    replace: "rejectUnauthorized: false,",
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: false,
  },
];
