/** The promise-based `Membership` of a node or a host. */

import { checkOptionNames } from "../api/given-options.js";
import type { ChangeOptions, Membership, MembershipProgress, MembershipResult, NewMember } from "../api/node.js";
import { optionsOf } from "../api/node-call-options.js";
import { listOf, readOption, readOptions, recordLike, STRING } from "../api/option-rules.js";
import type { Group } from "../group/group.js";
import type { WantedChange } from "../group/membership/membership.js";
import type { SubmitChange } from "../group/requests.js";
import { contextsOf } from "../ports.js";
import type { AbortableCall } from "../process/abortable-call.js";
import { startCall } from "../process/abortable-call.js";
import type { Task } from "../task.js";
import { promised, rejecting } from "./promised.js";

/** `addLearners` is not public. It lets `quorate member replace --all-groups` replace a learner with a learner in one change. */
type Replacement = Partial<Parameters<Membership["replace"]>[0]> & { readonly addLearners?: readonly NewMember[] };

const MEMBERS = listOf(recordLike("{ name, address }"));
const REPLACEMENT = { remove: listOf(STRING), add: MEMBERS, addLearners: MEMBERS };

/** A host passes its own `changeMembers`, which checks its groups first. */
export function membershipApi(node: Group, changeMembers: SubmitChange): Membership {
  function submit(wanted: WantedChange, options: ChangeOptions): Promise<MembershipResult> {
    const { expectedIndex = null, timeoutMs, signal, onProgress = null, waitFor = "done", force = false } = options;
    const scope = contextsOf(node.clock).capture();
    const report = onProgress && ((progress: MembershipProgress) => scope.runInAsyncScope(onProgress, undefined, progress));
    const asked = { expectedIndex, timeoutMs, onProgress: report, untilCommitted: waitFor === "committed", force };
    const body = function* (call: AbortableCall): Task<MembershipResult> {
      yield* call.wait((done) => node.hostProcess.checkPeers(addressesIn(wanted), done));
      return yield* call.request((done) => changeMembers(wanted, asked, done));
    };
    return promised(node, signal, (settle) => startCall(node, {}, body, settle));
  }

  const change = (wanted: WantedChange, options: ChangeOptions | undefined): Promise<MembershipResult> =>
    submit(wanted, optionsOf("a membership change", options));

  return {
    add: rejecting((members, given) => {
      const options = optionsOf("membership.add", given);
      return submit({ kind: "members", [options.learner === true ? "addLearners" : "add"]: newMembers(members) }, options);
    }),
    remove: rejecting((names, options) => change({ kind: "members", remove: namesIn(names) }, options)),
    replace: rejecting((replacement: Replacement, options) => {
      const given = readOption("the change", recordLike("{ remove, add }"), replacement);
      const { remove = [], add = [], addLearners = [] } = readOptions("membership.replace", REPLACEMENT, given);
      return change({ kind: "members", remove, add: newMembers(add), addLearners: newMembers(addLearners) }, options);
    }),
    promote: rejecting((names, options) => change({ kind: "members", promote: namesIn(names) }, options)),
    demote: rejecting((names, options) => change({ kind: "members", demote: namesIn(names) }, options)),
    readdress: rejecting((name, address, options) =>
      change({ kind: "readdress", name: readOption("the name", STRING, name), address }, options),
    ),
    cancel: rejecting((options) => change({ kind: "cancel" }, options)),
    wait: rejecting((options) => change({ kind: "wait" }, options)),
  };
}

function addressesIn(wanted: WantedChange): readonly string[] {
  if (wanted.kind === "readdress") return [wanted.address];
  return wanted.kind === "members" ? [...(wanted.add ?? []), ...(wanted.addLearners ?? [])].map(({ address }) => address) : [];
}

function namesIn(names: string | readonly string[]): readonly string[] {
  return [names].flat().map((name) => readOption("the name", STRING, name));
}

/** `submitChange` checks the values. An unknown key may be an option in the wrong place, such as `learner`. */
function newMembers(members: NewMember | readonly NewMember[]): readonly NewMember[] {
  const listed = [members].flat();
  for (const member of listed) checkOptionNames("a new member", member, ["name", "address", "incarnation"], "{ name, address }");
  return listed;
}
