/** Self-managing membership: each bug breaks one of the rules in runtime/discovery. */
import { bugsIn, type Mutant } from "../mutant.js";

export const DISCOVERY: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/discovery/applicant.ts", "runtime/discovery/replicas", [
    {
      id: "DS01",
      title: "a replica forgets a cluster that discovery stops listing",
      find: "this.#witness ??= members[0] ?? null;",
      replace: "this.#witness = members[0] ?? null;",
      caughtBy: { file: "sim/deployment/deployment" },
    },
    {
      id: "DS02",
      title: "a replica bootstraps with only the discovered addresses that respond",
      find: "if (silent.length > 0) {",
      replace: `neighbors.discovered = discovered.filter((address) => !silent.includes(address));
    if (silent.length < 0) {`,
      caughtBy: { file: "runtime/discovery/copies" },
    },
    {
      id: "DS03",
      title: "a replica bootstraps although the discovery lookup failed",
      find: "if (lookupFailure !== null) return `discovery",
      replace: "if (lookupFailure !== null && discovered.length === 0) return `discovery",
    },
    {
      id: "DS08",
      title: "a replica with bootstrap disabled accepts a ballot",
      find: "return this.#parts.settings.mayBootstrap && this.#witness === null;",
      replace: "return this.#witness === null;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/bootstrap.ts", "runtime/discovery/bootstrap", [
    {
      id: "DS04",
      title: "a bootstrap ballot succeeds with fewer replicas than expected",
      find: "quorum.length < expect ||",
      replace: "quorum.length < expect - 1 ||",
    },
    {
      id: "DS05",
      title: "a proposer ignores an earlier accepted proposal",
      find: "latestAccepted(promises)?.cluster ??",
      replace: "latestAccepted(promises.slice(0, 1))?.cluster ??",
    },
    {
      id: "DS06",
      title: "an acceptor accepts a ballot below its promise",
      find: "compare(ballot, state.promised) < 0) return state;",
      replace: "(accept === null && compare(ballot, state.promised) < 0)) return state;",
    },
    {
      id: "DS07",
      title: "a replica that replaced another between the prepare and accept phases counts toward the ballot",
      find: "from.name === promises[index]?.from.name",
      replace: "from.address === promises[index]?.from.address",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/member.ts", "runtime/discovery/replicas", [
    {
      id: "DS09",
      title: "a replica of another cluster is considered for membership",
      find: "&& report.cluster?.id === clusterId &&",
      replace: '&& report.cluster !== null && clusterId !== "" &&',
    },
    {
      id: "DS16",
      title: "a departing voter exits before it is demoted",
      find: "if (verdict?.mustStay === false && knewOfDeparture &&",
      replace: "if (knewOfDeparture &&",
    },
    {
      id: "DS23",
      title: "the leader records a member's new address without checking that the member has moved",
      find: "return addressCheck.objectionToMove(id, recorded, address) !== null;",
      replace: "return false;",
      caughtBy: { file: "runtime/discovery/copies" },
    },
    {
      id: "DS27",
      title: "shutting down a copy of a member demotes the original member",
      find: "if (from.isLeaving && isListed) {",
      replace: "if (from.isLeaving) {",
      caughtBy: { file: "runtime/discovery/copies" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/replica-file.ts", "runtime/discovery/copies", [
    {
      id: "DS10",
      title: "replicas with the same name get the same member name",
      find: ".slice(0, 8)}`, incarnation };",
      replace: ".slice(0, 0)}`, incarnation };",
    },
    {
      id: "DS11",
      title: "a replica that lost its log keeps its identity",
      find: "if (stored.hasNode && identity === null)",
      replace: "if (stored.hasNode && identity === null && stored.cluster === null)",
      caughtBy: { file: "runtime/discovery/replicas" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/policy.ts", "runtime/discovery/policy", [
    {
      id: "DS12",
      title: "a standby is promoted without a stabilization period",
      find: "healthyMs ?? 0) >= stabilizationMs;",
      replace: "healthyMs ?? 0) >= 0 * stabilizationMs;",
    },
    {
      id: "DS14",
      title: "a failed voter is demoted without a replacement",
      find: "[...failed, ...leaving].slice(0, promote.length);",
      replace: "[...failed, ...leaving].slice(0, Math.max(failed.length, promote.length));",
    },
    {
      id: "DS15",
      title: "departures shrink the voter set below minVoters",
      find: "leaving.slice(0, Math.max(0, voters.length - minVoters))",
      replace: "leaving",
    },
    {
      id: "DS17",
      title: "a standby reports ready although the cluster needs it as a voter",
      find: "return isComplete && isStable(view, policy, id);",
      replace: "return isComplete || isStable(view, policy, id);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/autopilot.ts", "runtime/discovery/autopilot", [
    {
      id: "DS13",
      title: "a responsive standby counts as caught up",
      find: 'isSelf || (progress?.state === "replicate" && progress.matchIndex >= requiredIndex);',
      replace: "isSelf || requiredIndex >= 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/status/readiness.ts", "runtime/discovery/readiness", [
    {
      id: "DS18",
      title: "a replica is ready before it has caught up",
      find: "return this.#readAt !== null;",
      replace: "return true;",
    },
    {
      id: "DS33",
      title: "a replica stays ready although its reads fail",
      find: "this.hasServed && !isOverdue",
      replace: "(this.hasServed || (isOverdue && this.hasServed))",
      caughtBy: { file: "runtime/discovery/replicas" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/group.ts", "sim/deployment/deployment", [
    {
      id: "DS19",
      title: "a removed standby cannot return with its data",
      find: "number !== GROUP || hostProcess.options.discovered !== undefined;",
      replace: "number !== GROUP;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/address-check.ts", "runtime/discovery/copies", [
    {
      id: "DS20",
      title: "a member is accepted at an address that discovery does not list",
      find: "if (!this.lists(to)) return this.#unlisted(to);",
      replace: "if (!this.lists(to)) this.#unlisted(to);",
    },
    {
      id: "DS21",
      title: "a member counts as moved when its old address is still listed but does not respond",
      find: "if (unvacated === null) return null;",
      replace: "if (unvacated === null || !this.#neighbors.reports.has(unvacated)) return null;",
    },
    {
      id: "DS22",
      title: "a connecting peer is accepted based on a stale discovery result",
      find: "this.#neighbors.discoveredAt <= maxAge;",
      replace: "this.#neighbors.discoveredAt <= 1e6 * maxAge;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/relocation.ts", "runtime/discovery/copies", [
    {
      id: "DS24",
      title: "a copy of a member starts although the original member responds",
      find: "const twins = [...neighbors.reports.values()].filter((report) => isTwin(report, own));",
      replace: "const twins = [...neighbors.reports.values()].filter((report) => isTwin(report, own) && report.isLeaving);",
    },
    {
      id: "DS25",
      title: "a copy of a member starts while the original member is partitioned",
      find: "if (unvacated === null) return null;",
      replace: "if (unvacated === null || neighbors.silent.includes(unvacated)) return null;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/block.ts", "runtime/discovery/copies", [
    {
      id: "DS26",
      title: "a data directory that was detected as a copy is not marked, so it can restart",
      find: "() => writeBlock(disk, `copy: ${reason}`),",
      replace: "() => readBlock(disk),",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/vetting.ts", "runtime/copies", [
    {
      id: "DS28",
      title: "a second process is accepted at a member's address while the first is connected",
      find: "if (isListed && !peers.reaches(id) && !isKnownCopy)",
      replace: "if (isListed && !isKnownCopy)",
    },
    {
      id: "DS29",
      title: "a member of a static cluster that cannot reach a quorum assumes that an unresponsive member has moved",
      find: "if (!mayBeCutOff && this.#isOverdue(inquiry))",
      replace: "if (!mayBeCutOff || this.#isOverdue(inquiry))",
    },
    {
      id: "DS36",
      title: "a follower with a stale log mistakes a member that has moved for a copy, and stops it",
      find: 'kind: isCertain ? "copy" : "refuse"',
      replace: 'kind: isCertain || raft.leaderId === null ? "copy" : "refuse"',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/write-ahead-log.ts", "sim/deployment/deployment", [
    {
      id: "DS30",
      title: "a write to a deleted directory is acknowledged",
      find: "if (lost !== null) return this.#fail(lost);",
      replace: "if (lost !== null && syncError !== null) return this.#fail(lost);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/lock-watch.ts", "sim/deployment/deployment", [
    {
      id: "DS31",
      title: "an idle node keeps running after its data directory is deleted",
      find: "else lost(error);",
      replace: 'else if (error.code === "EIO") lost(error);',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/neighbors.ts", "runtime/discovery/replicas", [
    {
      id: "DS32",
      title: "a replica with different lease settings is mistaken for a member of another cluster",
      find: "if (details.token === own.details?.token)",
      replace: 'if (details.token === "")',
    },
    {
      id: "DS35",
      title: "a single refused connection counts as proof that a member has left its address",
      find: "return at - refusedSince >= RESTART_TIMEOUTS *",
      replace: "return at - refusedSince >= 0 * RESTART_TIMEOUTS *",
      caughtBy: { file: "runtime/discovery/copies" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/replica-host.ts", "runtime/discovery/copies", [
    {
      id: "DS34",
      title: "a self-managing cluster accepts peer connections without checking their addresses against discovery",
      find: "vetting.addressCheck = addressCheck;",
      replace: "vetting.addressCheck = { objectionToMove: () => null, objectionToNonMember: () => null };",
    },
  ]),
];
