/** The order of uploads, and the replacement of silent connections. */
import { bugsIn, type Mutant } from "../mutant.js";

export const CLIENT_TRANSPORT: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/transport/http2/uploads.ts", "client/upload-order", [
    {
      id: "UP01",
      title: "a large write ends before an earlier one",
      find: "Math.min(maxBytes, length - 1)",
      replace: "maxBytes",
    },
    {
      id: "UP02",
      title: "a write passes one whose last bytes wait for the stream's window",
      find: "fitsWindow && upload.rest.length === 0",
      replace: "upload.rest.length === 0",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/transport/http2/connection.ts", "client/upload-order", [
    {
      id: "UP03",
      title: "a revocation overtakes earlier writes",
      find: "path !== LEASE_GRANT",
      replace: '!path.startsWith(LEASE_GRANT.replace("Grant", ""))',
    },
  ]),
  ...bugsIn("packages/quorate/src/client/transport/http2/endpoint.ts", "client/reconnect", [
    {
      id: "UP04",
      title: "a retry uses the next silent connection instead of a new one",
      find: "this.#current.isSilent = true;",
      replace: "",
    },
  ]),
];
