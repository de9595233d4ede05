/** A member that a configuration cannot encode is rejected by the node that gets the request, before it is logged or sent. */
import { expect, test } from "vitest";
import type { WantedChange } from "../../src/runtime/group/membership/membership.js";
import { submitChange } from "../../src/runtime/group/requests.js";
import type { RaftError } from "../../src/runtime/index.js";
import { VirtualNodes } from "./virtual-nodes.js";

const LONG = `${"x".repeat(255)}:1`;
const HALF = "\ud800";

test("an overlong address or invalid UTF-8 stops neither the leader nor the follower that would forward it", () => {
  const nodes = new VirtualNodes(["a", "b", "c"]);
  const leader = nodes.lead();
  nodes.run(1000);
  const follower = leader === "a" ? "b" : "a";
  const changes: readonly WantedChange[] = [
    { kind: "readdress", name: "c", address: LONG },
    { kind: "readdress", name: "c", address: `${HALF}:1` },
    { kind: "members", add: [{ name: "d", address: LONG }] },
    { kind: "members", add: [{ name: HALF, address: "d:1" }] },
  ];
  for (const id of [leader, follower])
    for (const wanted of changes) {
      let refusal: RaftError | null = null;
      const asked = { expectedIndex: null, timeoutMs: 500, onProgress: null, untilCommitted: true };
      submitChange(nodes.node(id).host, wanted, asked, (error) => {
        refusal = error;
      });
      nodes.run(600);
      expect(refusal).toMatchObject({ code: "invalidArgument", outcome: "not-executed" });
    }
  for (const id of ["a", "b", "c"]) expect(nodes.node(id).host.failure).toBeNull();
});
