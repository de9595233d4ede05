/** The order of uploads, the replacement of silent connections, and the choice of one cluster. */
import { bugsIn, type Mutant } from "../mutant.js";

export const CLIENT_TRANSPORT: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/transport/cluster-pin.ts", "client/cluster-pin", [
    {
      id: "CP01",
      title: "a conflict ends with the first election",
      find: "(state.isConflict || contenders.length > 1)",
      replace: "contenders.length > 1",
    },
    {
      id: "CP02",
      title: "a pause of the client counts as a cluster's time without a leader",
      find: "Math.min(now - state.at, MAX_STEP_MS)",
      replace: "now - state.at",
    },
    {
      id: "CP03",
      title: "a server without an ID gets calls although the pinned cluster is connected",
      find: " && !views.some(isPinned)",
      replace: "",
    },
    {
      id: "CP04",
      title: "the first response decides which cluster a client uses",
      find: "now - gatheringSince < waitMsFor(is)",
      replace: "waitMsFor(is) < 0",
    },
    {
      id: "CP05",
      title: "an old response counts as evidence of a leader",
      find: " && now - ledAt <= FRESH_MS",
      replace: "",
    },
    {
      id: "CP08",
      title: "a response from just before a restore causes a conflict",
      find: " && ledAt >= appearedAt",
      replace: "",
    },
    {
      id: "CP09",
      title: "no response of the pinned cluster is recent enough for a conflict",
      find: "? state.appearedAt : now",
      replace: "? Math.max(state.appearedAt, now) : now",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/transport/http2/remote-channel.ts", "client/cluster-check", [
    {
      id: "CP06",
      title: "calls go to a member of another cluster",
      find: "this.#check?.admits(endpoint) ?? true",
      replace: "endpoint.isConnected",
    },
    {
      id: "CP10",
      title: "a request is sent after its caller was told that it had not run",
      find: "if (this.isOver) this.#call.cancel();",
      replace: "if (this.isOver && this.#waiting.length === 0) this.#call.cancel();",
      caughtBy: { file: "client/outcome", test: "cancelled while its stream is being opened" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/calls.ts", "client/cluster-check", [
    {
      id: "CP07",
      title: "new calls continue while two clusters have a leader",
      find: "conflict !== null && !isRelease",
      replace: "conflict !== null && isRelease",
    },
  ]),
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
