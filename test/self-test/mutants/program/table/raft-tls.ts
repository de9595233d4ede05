/** Which certificates are trusted. */
import { bugsIn, type Mutant } from "../mutant.js";

const FOLDER = "packages/raft/src/platform/tls";
const CERTIFICATES = "platform/tls-certificates";

export const TLS: readonly Mutant[] = [
  ...bugsIn(`${FOLDER}/pem.ts`, "platform/tls-pem", [
    {
      id: "TL01",
      title: "a CA that is commented out is trusted",
      find: "/(?<=^|",
      replace: "/(?<=|",
    },
    {
      id: "TL08",
      title: "a block that follows other text is dropped silently",
      find: "if (line === 0) return blocks;",
      replace: "if (line === 0 || blocks.length > 0) return blocks;",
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
  ...bugsIn(`${FOLDER}/server-identity.ts`, CERTIFICATES, [
    { id: "TL12", title: "NODE_TLS_REJECT_UNAUTHORIZED disables the checks", find: "rejectUnauthorized: true,", replace: "" },
  ]),
  ...bugsIn(`${FOLDER}/resumption.ts`, "platform/tls-resumption", [
    {
      id: "TL13",
      title: "a refused caller is admitted when it resumes its session",
      find: 'if (handshake === "resumed" && !isKnown) return false;',
      replace: "",
    },
    {
      id: "TL14",
      title: "a session outlasts the trust in its CA",
      find: "isAmong(each, authorities)",
      replace: "true",
    },
  ]),
  ...bugsIn(`${FOLDER}/chain.ts`, CERTIFICATES, [
    {
      id: "TL05",
      title: "a certificate's signature is not verified",
      find: "|| certificate.verify(issuer.publicKey)",
      replace: "|| true",
    },
    { id: "TL06", title: "an expired CA is trusted", find: ": validityFault(issuer, now);", replace: ": null;" },
    { id: "TL09", title: "a signature with SHA-1 is accepted", find: '? "CA_MD_TOO_WEAK" :', replace: "? null :" },
    {
      id: "TL10",
      title: "an unknown critical extension is ignored",
      find: 'return "UNHANDLED_CRITICAL_EXTENSION";',
      replace: "return null;",
    },
    {
      id: "TL11",
      title: "a key rollover counts towards the path length",
      find: "Number(!namesIssuer(issuer, issuer))",
      replace: "1",
    },
    {
      id: "TL07",
      title: "a certificate that is not a CA may issue others",
      find: "return pathLength <= maxPathLength;",
      replace: "return pathLength <= Math.abs(maxPathLength);",
    },
  ]),
];
