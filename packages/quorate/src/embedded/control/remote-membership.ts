/** `node.membership` as calls of the control protocol. */
import type { ChangeOptions, Membership, MembershipResult } from "@quorate/raft";
import { type ControlRequest, type MembershipMethod, optionsOf } from "@quorate/raft/internal";

type Call = (
  request: ControlRequest<MembershipMethod>,
  signal: ChangeOptions["signal"],
  onProgress: ChangeOptions["onProgress"],
) => Promise<MembershipResult>;

export function remoteMembership(call: Call): Membership {
  const change = async (method: MembershipMethod, args: unknown[], given?: ChangeOptions): Promise<MembershipResult> => {
    // The member cannot check these options: it never sees the first two, and JSON turns NaN into null.
    const { signal, onProgress, ...options } = optionsOf(method === "add" ? "membership.add" : "a membership change", given);
    return call({ method, args, options }, signal, onProgress);
  };
  return {
    add: (members, options) => change("add", [members], options),
    remove: (names, options) => change("remove", [names], options),
    replace: (members, options) => change("replace", [members], options),
    promote: (names, options) => change("promote", [names], options),
    demote: (names, options) => change("demote", [names], options),
    readdress: (name, address, options) => change("readdress", [name, address], options),
    cancel: (options) => change("cancel", [], options),
    wait: (options) => change("wait", [], options),
  };
}
