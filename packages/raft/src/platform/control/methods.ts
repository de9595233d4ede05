/** The methods that the socket of a node, replica or host serves in addition to those of service.ts. */
import { invalid, shown } from "../../runtime/api/given-options.js";
import { optionsOf } from "../../runtime/api/node-call-options.js";
import { StructuredError } from "../../runtime/api/structured-error.js";
import { listGroups, listObjects, listStuck, showGroup } from "./groups.js";
import type { ControlRequest, Description, GroupsFailed, NodeMethods, SocketMethods } from "./protocol.js";
import { type ControlCall, callNode, type Handlers } from "./service.js";
import type { Target } from "./targets.js";

const NO_GROUPS = "this member is not a host, so it has no groups: use quorate status";
const NO_RETIREMENT = "only a host with many groups can be retired: use quorate member remove";
const NO_REBUILD = "only a host with many groups can rebuild a replica: use quorate member replace";
const NO_BACKUP = "this member is not a host with many groups: see docs/guides/disaster.md for its procedure";

type Member = Target & Pick<Description, "peerTls">;

const HANDLERS: Handlers<Omit<SocketMethods, keyof NodeMethods>, Member> = {
  describe: async (member, { args }) => ({
    status: member.node.status(),
    peerTls: member.peerTls,
    replacesLearners: true,
    ...(await member.details?.(Number(args?.[0] ?? 0))),
  }),
  readiness: (member, { args }) => member.readiness(Number(args?.[0])),
  listGroups: (member, { options }, { signal }) =>
    listGroups(hostOf(member, NO_GROUPS).inner, optionsOf("list", { ...options, signal })),
  listObjects: (member, { args, options }, { signal }) =>
    listObjects(hostOf(member, NO_GROUPS), String(args?.[0]), { ...options, signal }),
  listStuck: (member, { options }, { signal }) =>
    listStuck(hostOf(member, NO_GROUPS).inner, optionsOf("list", { ...options, signal })),
  showGroup: (member, { args, options }, { signal }) =>
    showGroup(hostOf(member, NO_GROUPS).inner, String(args?.[0]), optionsOf("list", { ...options, signal })),
  retire: (member, { args, options }, call) =>
    hostOf(member, NO_RETIREMENT).api.retire(String(args?.[0]), withProgress(options, call)),
  cancelRetirement: (member, { args, options }, { signal }) =>
    hostOf(member, NO_RETIREMENT).api.cancelRetirement(String(args?.[0]), { ...options, signal }),
  rebuildReplica: (member, { args, options }, { signal }) =>
    hostOf(member, NO_REBUILD).api.rebuildReplica(String(args?.[0]), String(args?.[1]), { ...options, signal }),
  backupCluster: (member, { args, options }, call) =>
    hostOf(member, NO_BACKUP).api.backup(String(args?.[0]), withProgress(options, call)).catch(asGroupsFailed),
  restoreCluster: (member, { args, options }, call) =>
    hostOf(member, NO_BACKUP).api.restore(String(args?.[0]), withProgress(options, call)).catch(asGroupsFailed),
  async cancelRestore(member) {
    await hostOf(member, NO_BACKUP).api.cancelRestore();
    return {};
  },
  async restoreGroup(member, { args, options }, { signal }) {
    const { api } = hostOf(member, NO_BACKUP);
    const name = String(args?.[0]);
    await api.restoreGroup(name, String(args?.[1]), { ...options, signal });
    return { voters: (await api.locate(name, { refresh: true }).catch(() => null))?.voters ?? [] };
  },
};

/** Resolves with the result of the call. */
export async function callMember(member: Member, request: ControlRequest, call: ControlCall): Promise<unknown> {
  const { method } = request;
  if (Object.hasOwn(HANDLERS, method)) return HANDLERS[method as keyof typeof HANDLERS](member, request, call);
  return callNode(member.node, request, call, () =>
    invalid(`the application's version of @quorate/raft does not support ${shown(method)}: upgrade it`),
  );
}

function hostOf({ host }: Member, refusal: string): NonNullable<Member["host"]> {
  if (host === undefined) throw invalid(refusal);
  return host;
}

function withProgress(options: object | undefined, call: ControlCall) {
  return { ...options, signal: call.signal, onProgress: (item: unknown): void => call.offer({ item }) };
}

function asGroupsFailed(error: unknown): GroupsFailed {
  if (!(error instanceof StructuredError) || error.reason !== "groupsFailed") throw error;
  return { message: error.message, failures: error.value as GroupsFailed["failures"] };
}
