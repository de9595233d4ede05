/** Which certificates are trusted. */
import { bugsIn, type Mutant } from "../mutant.js";

const FOLDER = "packages/raft/src/platform/tls";
const CERTIFICATES = "platform/tls-certificates";

export const TLS: readonly Mutant[] = [
  ...bugsIn(`${FOLDER}/pem.ts`, "platform/tls-pem", [
    {
      id: "TL01",
      title: "a CA that is commented out is trusted",
      find: "const isBlock = isStart && block !== undefined;",
      replace: "const isBlock = block !== undefined;",
    },
  ]),
  ...bugsIn(`${FOLDER}/files.ts`, CERTIFICATES, [
    {
      id: "TL02",
      title: "the peer port admits a client-only certificate",
      find: "uses.includes(Usage.serverAuth) && uses",
      replace: "uses",
    },
  ]),
  ...bugsIn(`${FOLDER}/extensions.ts`, CERTIFICATES, [
    {
      id: "TL03",
      title: "the last copy of a repeated extension counts",
      find: "values.size < list.length",
      replace: "values.size > list.length",
    },
  ]),
  ...bugsIn(`${FOLDER}/server-identity.ts`, CERTIFICATES, [
    { id: "TL04", title: "a wildcard matches several labels", find: "/^(?:[a-z\\d-]+|", replace: "/^(?:[a-z\\d.-]+|" },
  ]),
  ...bugsIn(`${FOLDER}/chain.ts`, CERTIFICATES, [
    {
      id: "TL05",
      title: "a certificate's signature is not verified",
      find: "|| certificate.verify(issuer.publicKey)",
      replace: "|| true",
    },
    { id: "TL06", title: "an expired CA is trusted", find: "dateFault(issuer, now) === null &&", replace: "" },
    {
      id: "TL07",
      title: "a certificate that is not a CA may issue others",
      find: "return pathLength <= maxPathLength;",
      replace: "return pathLength <= Math.abs(maxPathLength);",
    },
  ]),
];
