import { expect, test } from "vitest";
import { MemberHosts } from "../../src/runtime/group/peers/member-hosts.js";

test("a host that is still heard excuses its replica's silence only while messages can be sent to it", () => {
  const peers = { helloOf: (member: string) => (member === "connected" ? {} : null) };
  const hosts = new MemberHosts({ heardAt: () => 7, peers } as never, { mayChangeVoters: () => true });
  expect([hosts.heardAt("connected"), hosts.heardAt("disconnected")]).toEqual([7, null]);
});
