/** Peer authentication by a shared secret, and the rules that require authentication. */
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
  ...bugsIn("packages/raft/src/platform/tcp/exposure.ts", "platform/exposure", [
    { id: "PS03", title: "optional TLS counts as authentication", find: "tls.optional !== true", replace: "true" },
    { id: "PS04", title: "the key of automatic TLS counts as a secret", find: " && secret !== PEER_AUTO_TLS_KEY", replace: "" },
    { id: "PS05", title: "an undefined secret counts as absent", find: "this.#unset !== undefined || ", replace: "" },
  ]),
  ...bugsIn("packages/raft/src/platform/tcp/listener.ts", "platform/loopback-name", [
    {
      id: "PS06",
      title: "a name for loopback opens other addresses without credentials",
      find: "if (isConfined)",
      replace: "if (false)",
    },
    {
      id: "PS07",
      title: "a node that is confined to loopback starts with a remote peer",
      find: "this.checkPeers(peers, finish);",
      replace: "finish(null);",
    },
  ]),
  ...bugsIn("packages/raft/src/platform/tls/shared-ca.ts", "platform/exposure", [
    {
      id: "PS08",
      title: "a client CA that is added later is overlooked",
      find: "this.#read().some(",
      replace: "this.#known.some(",
    },
  ]),
];
